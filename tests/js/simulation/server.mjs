// A server that remembers idempotency keys, and the ways in which an exchange with it goes wrong.
import { describe, keepsItsPlace, mayBeStopped, precedes, seemsUnsent } from "./ledger.mjs";
import { QUIRKY_MISHAPS } from "./quirks.mjs";

/** @import { Attempt } from "./ledger.mjs" */
/** @import { World } from "./world.mjs" */
/** @typedef {{status: number, redirect?: string, isPage?: boolean, isCut?: boolean, retryAfter?: number, lateBy?: number}} Answer */
/** @typedef {Answer | "network error" | "silence"} Reply */

/** @type {Record<string, (exchange: {serve: (refusal?: Answer) => Answer, attempt: Attempt, pick: Function}) => Reply>} */
export const MISHAPS = {
  "lost request": ({ pick }) => pick(["network error", "silence"]),
  "lost answer": ({ serve, pick }) => serve() && pick(["network error", "network error", "silence"]),
  "5xx": ({ pick }) => ({ status: pick([500, 503]) }),
  "5xx after applying": ({ serve }) => serve() && { status: 504 },
  "Retry-After": ({ pick }) => ({ status: pick([409, 429, 503]), retryAfter: pick([2, 45]) }),
  "401 or 423": ({ pick }) => ({ status: pick([401, 423]) }),
  "captive portal": () => ({ status: 200, isPage: true }),
  "redirect to sign-in": ({ pick }) => ({ status: pick([200, 404]), redirect: "/sign-in", isPage: true }),
  "redirect after applying": ({ serve, pick }) =>
    serve() && { status: pick([200, 404, 500]), redirect: "/thanks", isPage: true },
  refusal: ({ serve }) => serve({ status: 422 }),
  // A gateway knows no keys. It spares a request that was applied while the browser claimed to be offline: no client could know to keep that key.
  "refusal by a gateway": ({ serve, attempt: { change } }) =>
    change.applied > 0 && change.attempts.some(seemsUnsent) ? serve() : { status: 400 },
};

/** The server writes it as a number, and an outcome must have all of its digits. */
export const SERIAL = "1234567890123456789";

/** @type {(url: string, answer: Answer) => {status: number, location: string | null, etag: string, body: unknown}} What an answer in JSON says. */
export const contentOf = (url, { status }) => {
  const id = new URL(url).pathname.slice(1);
  return {
    status,
    location: status === 201 ? `${url}/saved` : null,
    etag: `"${id}"`,
    body: status === 204 ? "" : { id, serial: SERIAL },
  };
};

export class Server {
  /** @type {Map<string, Answer>} */
  #saved = new Map();
  #world;

  /** @param {World} world */
  constructor(world) {
    this.#world = world;
  }

  /** @type {(attempt: Attempt) => Reply} */
  reply = (attempt) => {
    const {
      chance: { odds, pick },
      settings,
      isCalm,
      broken,
    } = this.#world;
    const serve = (refusal) => this.#serve(attempt, refusal);
    if (isCalm) return serve();
    if (broken.has(attempt.change.name)) return { status: 500 };
    const mishap = odds(settings.mishapRate) && pick(settings.mishaps);
    if (mishap) return (MISHAPS[mishap] ?? QUIRKY_MISHAPS[mishap])({ serve, attempt, pick });
    const answer = serve();
    return settings.cutsBodies && answer.status === 201 && odds(settings.mishapRate)
      ? { ...answer, isCut: true }
      : answer;
  };

  /** @type {(attempt: Attempt, refusal?: Answer) => Answer} */
  #serve = (attempt, refusal) => {
    const { change, key } = attempt;
    if (this.#saved.has(key)) return this.#saved.get(key);
    this.#saved.set(key, refusal ?? { status: change.method === "DELETE" ? 204 : 201 });
    if (refusal === undefined) {
      change.applied += 1;
      this.#world.log(`the server applies ${change.name}`);
      if (change.applied > 1) this.#world.violate("once: applied twice", describe(change));
      this.#checkOrder(attempt);
    }
    return this.#saved.get(key);
  };

  /** @type {(attempt: Attempt) => void} Only a request that was cancelled while it ran may arrive after its key's next one. */
  #checkOrder = (attempt) => {
    const { change } = attempt;
    const world = this.#world;
    const next = world.changes.find((other) => precedes(change, other) && other.applied > 0);
    if (next === undefined || !keepsItsPlace(world, change)) return;
    if (mayBeStopped(change) || world.mayBeCancelledInFlight?.(attempt))
      world.log(`${change.name} comes after ${next.name}`);
    else world.violate("order: applied late", `${describe(change)} is applied after ${describe(next)}`);
  };
}
