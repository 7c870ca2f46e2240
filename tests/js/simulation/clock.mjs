/** @typedef {{at: number, work: () => void, isCancelled?: boolean}} Task */

/** A run that needs more tasks is in a busy loop. */
const MOST_TASKS = 1_000_000;

/** Virtual time, and the event loop of all tabs. */
export class Clock {
  /** Monotonic milliseconds since the run began. */
  now = 0;
  /** What the device's clock adds to `now`. */
  offset = Date.UTC(2030, 0, 1);
  /** @type {Task[]} The next one is last. */
  #tasks = [];

  /** @type {() => number} */
  wall = () => Math.floor(this.now + this.offset);

  /** @type {(ms: number, work: () => void) => Task} */
  after = (ms, work) => {
    const task = { at: this.now + ms, work };
    this.#tasks.splice(this.#tasks.findLastIndex(({ at }) => at > task.at) + 1, 0, task);
    return task;
  };

  /** @type {(task: Task | undefined) => void} */
  cancel = (task) => {
    const index = this.#tasks.indexOf(task);
    if (index >= 0) this.#tasks.splice(index, 1);
    // A frozen tab may be holding it.
    else if (task) task.isCancelled = true;
  };

  /** @type {(ms: number) => Promise<void>} */
  sleep = (ms) => new Promise((resolve) => this.after(ms, resolve));

  /**
   * Runs tasks until `story` settles. Node's own event loop gets no turn meanwhile, so real time cannot affect a run.
   * @param {Promise<void>} story
   */
  async run(story) {
    let isOver = false;
    const end = () => {
      isOver = true;
    };
    story.then(end, end);
    for (let count = 0; count < MOST_TASKS; count += 1) {
      // A tick that a microtask asks for comes after all other microtasks.
      await new Promise(process.nextTick);
      if (isOver) return story;
      const task = this.#tasks.pop();
      if (task === undefined) throw new Error("The run waits for something, but no task is left.");
      this.now = task.at;
      task.work();
    }
    throw new Error(`The run has not ended after ${MOST_TASKS} tasks.`);
  }
}
