// The driver's record of every job, kept where no kill reaches it, and the audit against it.

const both = (place) => [`${place} 1`, `${place} 2`];

/** Where the messages of each kind of job (page/load.js) end up: the queue or store, the row's status, and the part if there are two. */
const PLACES = {
  send: ["done ready"],
  enqueue: both("done ready"),
  burst: Array.from({ length: 200 }, (_, index) => `quick received ${100 + index}`),
  large: ["done ready"],
  unread: ["unread ready"],
  poison: ["error ready"],
  delay: ["done ready"],
  postpone: ["delayed"],
  timer: ["done ready"],
  transmit: ["done ready", "server"],
  unrouted: ["transmission"],
  retain: [...both("counter received"), ...both("counter sent")],
  archive: [...both("archive received"), ...both("archive sent")],
  stage: [...both("application"), ...both("done ready")],
  abort: [],
};
const KINDS = Object.keys(PLACES);
const IN_TURN = KINDS.filter((kind) => kind !== "burst");
/** One sender's jobs of these kinds share a conversation or a lane. */
const ORDERED = ["send", "enqueue", "large", "unread", "transmit"];

/** The staged messages of all senders must have been handled in the order in which their application records were committed. */
function auditStagingOrder(messages) {
  const [committed, handled] = ["application", "done ready"].map((where) =>
    messages.filter(({ kind, place }) => kind === "stage" && place === where).map(({ id, part }) => `${id}.${part}`));
  const index = committed.findIndex((record, at) => record !== handled[at]);
  return index < 0 ? [] : [`not in staging order: committed [${committed.slice(index, index + 6)}], but handled [${handled.slice(index, index + 6)}]`];
}

export class Ledger {
  /** By id. `outcome` is "accepted", "rejected" or "unknown": the sender died, or the broker said that it cannot tell. */
  jobs = [];

  add(by, kind = IN_TURN[this.jobs.length % IN_TURN.length]) {
    const id = this.jobs.length;
    this.jobs.push({ body: { id, by, kind }, outcome: "unknown" });
    return this.jobs[id];
  }

  count(outcome) {
    return this.jobs.filter((job) => job.outcome === outcome).length;
  }

  /** Lists what is wrong with the result of `inspect`, to whose messages the server's effects have been added. */
  audit({ messages, counters, contradictions }) {
    const found = [...contradictions, ...auditStagingOrder(messages)];
    const places = this.jobs.map(() => []);
    const latest = new Map();
    for (const message of messages) {
      const { id, by, kind, part, place } = message;
      const report = (problem) => found.push(`${problem}: ${JSON.stringify(message)}`);
      if (places[id] === undefined) report("never sent");
      places[id]?.push(part === undefined ? place : `${place} ${part}`);
      if (message.isDamaged) report("damaged");
      if (message.at < message.due) report("early");
      const [line, position] = [`${by} ${kind} ${place}`, id * 3 + (part ?? 0)];
      if (ORDERED.includes(kind) && position < latest.get(line)) report("out of order");
      latest.set(line, position);
    }
    for (const job of this.jobs) {
      const [actual, complete] = [places[job.body.id].sort().join(), PLACES[job.body.kind].join()];
      const allowed = { accepted: [complete], rejected: [""], unknown: [complete, ""] }[job.outcome];
      if (!allowed.includes(actual)) found.push(`in [${actual}] instead of [${allowed.join("] or [")}]: ${JSON.stringify(job)}`);
    }
    for (const { name, counter, recount } of counters) {
      if (counter !== recount) found.push(`the counter ${name} says ${counter}, but there are ${recount}`);
    }
    for (const kind of KINDS) {
      if (!this.jobs.some(({ body, outcome }) => body.kind === kind && outcome === "accepted")) found.push(`no ${kind} job was accepted`);
    }
    return found;
  }
}
