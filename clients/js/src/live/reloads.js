/**
 * Reloads holds the promises that reload has returned. The caller has usually just written something, so only a load
 * that begins after the call may resolve its promise.
 *
 * Each promise is first "waiting", then "covered" once a load has begun, and is resolved when a load ends. If a load is
 * aborted in favour of another one, its promises therefore wait for that other load. The value is true only if the
 * load has succeeded.
 */
export class Reloads {
  constructor() {
    /**
     * The calls since the latest load began. That load may have read the data before the caller's write.
     * @private
     * @type {((succeeded: boolean) => void)[]}
     */
    this.waiting = [];
    /**
     * The calls that preceded the latest load.
     * @private
     * @type {((succeeded: boolean) => void)[]}
     */
    this.covered = [];
  }

  /**
   * add returns the promise for a call of reload.
   * @returns {Promise<boolean>}
   */
  add() {
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  /** @returns {void} */
  loadBegan() {
    this.covered = this.covered.concat(this.waiting.splice(0));
  }

  /** @type {(outcome: { succeeded: boolean }) => void} */
  loadEnded({ succeeded }) {
    for (const resolve of this.covered.splice(0)) resolve(succeeded);
  }

  /**
   * noLoadCanBegin resolves the waiting calls, so that their callers do not hang during an outage or after a logout.
   * @returns {void}
   */
  noLoadCanBegin() {
    for (const resolve of this.waiting.splice(0)) resolve(false);
  }
}
