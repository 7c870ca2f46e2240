// Holds what a receiver must publish while the server has no room for it, and publishes it when there is room.
// Memory is enough for this: a sender keeps each message until it is acknowledged, and its resend causes the same publication again.
import { doubled, sleep } from "../shared/waiting.js";

const FIRST_RETRY = 100;
const SLOWEST_RETRY = 5_000;
/** The total length of the payloads that may be held. Beyond it, a publication is left to the sender's resend. */
const CAPACITY = 16 * 1024 * 1024;

/** An acknowledgement, an Error reply or a forwarded message. */
export interface Publication {
  /** Publications with the same key replace each other. */
  readonly key: string;
  /** Of two publications with the same key, the one with the higher sequence is kept. */
  readonly sequence: number;
  /** After one publication fails, the others with its subject wait for the next round. */
  readonly subject: string;
  /** The length of the payload. */
  readonly size: number;
  publish(): Promise<unknown>;
}

export class Outbox {
  readonly #held = new Map<string, Publication>();
  readonly #report: (error: unknown) => void;
  #size = 0;
  #listeners = 0;
  #idle = new AbortController();
  #isRetrying = false;

  constructor(report: (error: unknown) => void) {
    this.#report = report;
  }

  /** Retries until `listening` settles, and settles as it does. What is still held then waits for the next call. */
  async retryDuring(listening: Promise<unknown>): Promise<void> {
    if (this.#listeners === 0) this.#idle = new AbortController();
    this.#listeners += 1;
    void this.#retry();
    try {
      await listening;
    } finally {
      this.#listeners -= 1;
      if (this.#listeners === 0) this.#idle.abort();
    }
  }

  /** Tries a publication once, and holds it if that fails. Never rejects. */
  async add(publication: Publication): Promise<void> {
    try {
      await publication.publish();
      this.forget(publication);
    } catch {
      // The retry reports the failure if it lasts.
      this.forget(publication);
      if (this.#held.has(publication.key) || this.#size + publication.size > CAPACITY) return;
      this.#held.set(publication.key, publication);
      this.#size += publication.size;
      void this.#retry();
    }
  }

  /** Drops the held publication that this one makes redundant, if there is one. */
  forget({ key, sequence }: Publication): void {
    const held = this.#held.get(key);
    if (held === undefined || held.sequence > sequence) return;
    this.#held.delete(key);
    this.#size -= held.size;
  }

  async #retry(): Promise<void> {
    if (this.#isRetrying) return;
    this.#isRetrying = true;
    let failures = 0;
    let wasReported = false;
    while (this.#held.size > 0 && this.#listeners > 0) {
      await sleep(doubled(FIRST_RETRY, failures, SLOWEST_RETRY), this.#idle.signal);
      const rounds = await Promise.all(this.#bySubject().map((publications) => this.#publishInTurn(publications)));
      const failed = rounds.find((round) => "error" in round);
      if (failed !== undefined && !wasReported) this.#report(failed.error);
      wasReported ||= failed !== undefined;
      failures = rounds.some(({ published }) => published > 0) ? 0 : failures + 1;
    }
    this.#isRetrying = false;
  }

  /** The smallest come first, so that a large publication does not block one that would fit. */
  #bySubject(): Publication[][] {
    const subjects = new Map<string, Publication[]>();
    for (const publication of [...this.#held.values()].sort((one, other) => one.size - other.size)) {
      const same = subjects.get(publication.subject) ?? [];
      same.push(publication);
      subjects.set(publication.subject, same);
    }
    return [...subjects.values()];
  }

  async #publishInTurn(publications: readonly Publication[]): Promise<{ published: number; error?: unknown }> {
    let published = 0;
    for (const publication of publications) {
      if (this.#listeners === 0) break;
      if (this.#held.get(publication.key) !== publication) continue;
      try {
        await publication.publish();
      } catch (error) {
        return { published, error };
      }
      this.forget(publication);
      published += 1;
    }
    return { published };
  }
}
