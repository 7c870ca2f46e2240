/** @import { Tab } from "./tab.mjs" */
/** @typedef {{name: string, mode: LockMode, tab: Tab, isHeld: boolean, grant: () => void, reject: (reason: unknown) => void}} Claim */

/** The Web Locks of the origin. */
export class Locks {
  /** @type {Claim[]} Held and waiting, in the order of their turns. */
  #claims = [];

  /** @type {(tab: Tab) => LockManager} */
  apiFor = (tab) => {
    tab.onClose(() => this.#drop((claim) => claim.tab === tab));
    const list = (isHeld) =>
      this.#claims
        .filter((claim) => claim.isHeld === isHeld)
        .map(({ name, mode, tab }) => ({ name, mode, clientId: tab.name }));
    return {
      request: (name, ...rest) => this.#request(tab, name, rest.length > 1 ? rest[0] : {}, rest.at(-1)),
      query: () => new Promise((resolve) => tab.soon(() => resolve({ held: list(true), pending: list(false) }))),
    };
  };

  /** @type {(tab: Tab, name: string, options: LockOptions, callback: LockGrantedCallback) => Promise<unknown>} */
  #request = (tab, name, { mode = "exclusive", ifAvailable, steal, signal }, callback) =>
    new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const release = () => this.#drop((other) => other === claim);
      const call = (lock) =>
        tab.inBrowser(() => {
          tab.reach("lock");
          tab.whenAwake(() => tab.isClosed || run(lock));
        });
      const run = (lock) => {
        const result = Promise.resolve(lock).then(callback);
        const end = () =>
          tab.inBrowser(() => {
            release();
            tab.reach("unlock");
            tab.whenAwake(() => result.then(resolve, reject));
          });
        result.then(end, end);
      };
      const claim = { name, mode, tab, isHeld: false, grant: () => call({ name, mode }), reject };
      signal?.addEventListener("abort", () => {
        if (claim.isHeld) return;
        release();
        reject(signal.reason);
      });
      tab.inBrowser(() => {
        if (signal?.aborted) return;
        if (ifAvailable && this.#claims.some((other) => excludes(other, claim))) return call(null);
        const robbed = this.#claims.filter((other) => steal && other.isHeld && other.name === name);
        for (const other of robbed)
          other.tab.soon(() => other.reject(new DOMException("The lock was stolen.", "AbortError")));
        this.#claims[steal ? "unshift" : "push"](claim);
        this.#drop((other) => robbed.includes(other));
      });
    });

  /** @param {(claim: Claim) => boolean} isOver */
  #drop(isOver) {
    this.#claims = this.#claims.filter((claim) => !isOver(claim));
    for (const [index, claim] of this.#claims.entries()) {
      if (claim.isHeld || this.#claims.slice(0, index).some((other) => excludes(other, claim))) continue;
      claim.isHeld = true;
      claim.grant();
    }
  }
}

/** @type {(one: Claim, other: Claim) => boolean} */
const excludes = (one, other) => one.name === other.name && (one.mode === "exclusive" || other.mode === "exclusive");
