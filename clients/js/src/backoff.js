// The times between attempts.

/** @import { Timer } from "../phoenix.js" */

const maxRetryTime = 60_000;

// After n failed attempts, clients wait up to 1, 2, 4, 8, and then 10 seconds.
/** @type {(tries: number) => number} */
const longestWait = (tries) => Math.min(1000 * 2 ** (tries - 1), 10_000);

/**
 * backoff contains options for Socket. Without them, all clients of an edge that stops
 * reconnect at the same time.
 * @type {typeof import("../index.js").backoff}
 */
export const backoff = {
  reconnectAfterMs: (tries) => longestWait(tries) * Math.random(),
  rejoinAfterMs: (tries) => longestWait(tries) * (0.5 + Math.random() / 2), // the socket is open, and the edge rejected the join
};

/** @type {(failures: number) => number} returns the pause after a temporary error of a push */
export const repeatAfterMs = (failures) => Math.min(100 * 2 ** failures, 5000) * (0.5 + Math.random() / 2);

/**
 * retryTime returns the time that a refusal asks for, and 0 if it names none. The random part
 * separates clients that were refused together.
 * @param {{ retry_after_ms?: unknown } | null | undefined} refusal
 * @returns {number}
 */
export function retryTime(refusal) {
  const time = refusal?.retry_after_ms;
  return typeof time === "number" && time > 0 ? Math.min(time, maxRetryTime) * (1 + Math.random() / 4) : 0;
}

/** Hold makes a timer of phoenix.js wait at least until the time that a refusal has named. */
export class Hold {
  /** @param {Timer} timer */
  constructor(timer) {
    const { timerCalc } = timer;
    this.until = 0;
    this.refusals = 0; // in a row; phoenix.js forgets its attempts when a refused socket opens
    timer.timerCalc = (tries) => Math.max(timerCalc(Math.max(tries, this.refusals)), Math.min(this.until - Date.now(), 2 * maxRetryTime));
  }

  /** @type {(refusal: { retry_after_ms?: unknown } | null | undefined) => void} */
  refused(refusal) {
    this.until = Date.now() + retryTime(refusal);
    this.refusals++;
  }

  /** @returns {void} */
  release() {
    [this.until, this.refusals] = [0, 0];
  }
}
