// How long pages take to show a change while nothing fails.

/** @import { Tab } from "./tab.mjs" */

const promised = 2000;
const fewestSamples = 5;

export class Delays {
  /** @type {{delay: number, limit: number}[]} */
  #samples = [];

  /**
   * measure notes when a tab has rendered a write. A slow machine raises the limit, through the times of the write and
   * of a call to the browser.
   * @type {(tab: Tab, began: number, took: number) => Promise<void>}
   */
  async measure(tab, began, took) {
    const asked = Date.now();
    const delay = (await tab.page.run(() => window.renderedAt)) - began;
    if (delay >= 0) this.#samples.push({ delay, limit: promised + 10 * (took + Date.now() - asked) });
  }

  /** @returns {boolean} Any one change can meet a stall of the machine, but not all of them. */
  get areTooLong() {
    return this.#samples.length >= fewestSamples && this.#samples.every(({ delay, limit }) => delay > limit);
  }

  toString() {
    const sorted = this.#samples.map(({ delay }) => delay).sort((a, b) => a - b);
    if (sorted.length === 0) return "no change was timed";
    const median = sorted[sorted.length >> 1];
    return `${sorted.length} changes showed after ${median} ms (median), at most ${sorted.at(-1)} ms`;
  }
}
