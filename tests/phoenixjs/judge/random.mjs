// Random choices that a seed repeats.

import { createHash } from "node:crypto";

export class Random {
  #draws = 0;

  /** @param {number} seed */
  constructor(seed) {
    this.seed = seed;
  }

  /** @returns {number} from 0 to below 1 */
  next() {
    return createHash("sha256").update(`${this.seed} ${this.#draws++}`).digest().readUInt32BE() / 2 ** 32;
  }

  /** @type {(probability: number) => boolean} */
  chance(probability) {
    return this.next() < probability;
  }

  /** @type {<T>(items: T[]) => T} */
  pick(items) {
    return items[Math.floor(this.next() * items.length)];
  }

  /** @type {<T>(items: T[]) => T[]} */
  shuffle(items) {
    return items.map((item) => [this.next(), item]).sort(([a], [b]) => a - b).map(([, item]) => item);
  }

  /** @returns {Random} a source for draws whose number depends on timing, which must not shift the later ones */
  fork() {
    return new Random(this.next());
  }
}
