/** Random choices that depend only on a seed (Mulberry32). */
export class Chance {
  #state;

  /** @param {number} seed */
  constructor(seed) {
    this.#state = Math.imul(seed, 0x9e3779b1);
  }

  /** @returns {number} from 0 to below 1 */
  next() {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    let bits = Math.imul(this.#state ^ (this.#state >>> 15), this.#state | 1);
    bits ^= bits + Math.imul(bits ^ (bits >>> 7), bits | 61);
    return ((bits ^ (bits >>> 14)) >>> 0) / 2 ** 32;
  }

  /** @type {(probability: number) => boolean} */
  odds = (probability) => this.next() < probability;

  /** @type {(least: number, most: number) => number} */
  between = (least, most) => least + Math.floor(this.next() * (most - least + 1));

  /** @type {<T>(items: T[]) => T | undefined} */
  pick = (items) => items[this.between(0, items.length - 1)];

  /** @returns {Chance} a separate sequence, whose use does not shift this one */
  fork() {
    return new Chance(this.between(0, 2 ** 32 - 1));
  }
}
