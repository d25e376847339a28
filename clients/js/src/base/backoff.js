// The times between attempts.

import { now } from "./clock.js";

export const longestPause = 10_000;
const maxRetryTime = 60_000;

// After n failed attempts, clients wait up to 1, 2, 4, 8, and then 10 seconds.
/** @type {(tries: number) => number} */
const longestWait = (tries) => Math.min(1000 * 2 ** (tries - 1), longestPause);

/**
 * backoff contains options for Socket. Without them, all clients of an edge that stops
 * reconnect at the same time.
 * @type {typeof import("../../index.js").backoff}
 */
export const backoff = {
  reconnectAfterMs: (tries) => longestWait(tries) * Math.random(),
  // The socket is open, and the edge rejected the join.
  rejoinAfterMs: (tries) => longestWait(tries) * (0.5 + Math.random() / 2),
};

/**
 * repeatAfterMs returns the pause after a temporary error of a push.
 * @type {(failures: number) => number}
 */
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

/** RetryAfter makes a pause last at least until the time that a refusal has named. */
export class RetryAfter {
  constructor() {
    this.until = 0;
  }

  /** @type {(refusal: { retry_after_ms?: unknown } | null | undefined) => void} */
  refused(refusal) {
    const time = retryTime(refusal);
    this.until = time > 0 ? now() + time : 0;
  }

  /** @returns {void} */
  release() {
    this.until = 0;
  }

  /** @type {(pause: number) => number} */
  extend(pause) {
    return Math.max(pause, this.until - now());
  }
}

/** TokenPace lets a topic that keeps failing wait 2 to 30 s between its requests for a token. */
export class TokenPace {
  constructor() {
    this.tries = 0;
    this.notBefore = 0;
  }

  /**
   * take reports whether a request may begin now, and counts it if so.
   * @returns {boolean}
   */
  take() {
    const time = now();
    if (time < this.notBefore) return false;
    this.tries = time - this.notBefore > 60_000 ? 1 : this.tries + 1;
    this.notBefore = time + Math.min(1000 * 2 ** this.tries, 30_000);
    return true;
  }
}
