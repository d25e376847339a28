/**
 * Reloads has the promises that reload has returned. Each waits for a load to begin, and then for a load to end.
 * If a load is aborted in favour of another one, its promises therefore wait for that one.
 */
export class Reloads {
  constructor() {
    /**
     * The calls since the latest load began. It may have read the data before the caller's write.
     * @private
     * @type {(() => void)[]}
     */
    this.waiting = [];
    /**
     * The calls before that load.
     * @private
     * @type {(() => void)[]}
     */
    this.covered = [];
  }

  /** @returns {Promise<void>} */
  add() {
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  /** @returns {void} */
  loadBegan() {
    this.covered = this.covered.concat(this.waiting.splice(0));
  }

  /** @returns {void} */
  loadEnded() {
    for (const resolve of this.covered.splice(0)) resolve();
  }

  /** @returns {void} */
  noLoadCanBegin() {
    for (const resolve of this.waiting.splice(0)) resolve();
  }
}
