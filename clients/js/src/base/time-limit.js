import { usualTimeLimit, tooSlow } from "./callback.js";

/** A handshake or a token is small, and an attempt that hangs delays the return after an outage. */
export const longestRequest = 80_000;
const longestTransfer = 3_600_000;
export const worthReporting = 3; // failures in a row; one lost connection can cause two

/** TimeLimit is the time limit of something that is repeated. It doubles with each timeout, until a success. */
export class TimeLimit {
  constructor(longest = longestTransfer) {
    this.longest = longest;
    this.factor = 1;
    this.failures = 0;
    /** Leaves the latest call of within no more than the usual time. */
    this.shorten = () => {};
  }

  /** @type {(usual?: number) => number} */
  limit(usual = usualTimeLimit) {
    return Math.max(usual, Math.min(usual * this.factor, this.longest));
  }

  /**
   * timedOut doubles the limit. It returns true once, when enough failures in a row are worth a report.
   * @returns {boolean}
   */
  timedOut() {
    this.factor = Math.min(2 * this.factor, this.longest);
    return this.failed();
  }

  /**
   * failed is like timedOut, for a failure that more time would not have prevented.
   * @returns {boolean}
   */
  failed() {
    return ++this.failures === worthReporting;
  }

  /** @returns {void} */
  succeeded() {
    this.factor = 1;
    this.failures = 0;
  }

  /**
   * within rejects if a function of the application has no result within the limit.
   * @template T
   * @param {number} usual
   * @param {string} name of the function in the error
   * @param {T | Promise<T>} result
   * @returns {Promise<T>}
   */
  async within(usual, name, result) {
    /** @type {ReturnType<typeof setTimeout>[]} */
    const timers = [];
    /** @type {Promise<never>} */
    const late = new Promise((_, reject) => {
      /** @type {(limit: number) => void} */
      const expire = (limit) => {
        this.timedOut();
        reject(tooSlow(name, limit));
      };
      timers.push(setTimeout(expire, this.limit(usual), this.limit(usual)));

      // The list has a second timer after the first call of shorten, and is empty after the end.
      this.shorten = () => {
        if (timers.length === 1) timers.push(setTimeout(expire, usual, usual));
      };
    });
    try {
      const value = await Promise.race([result, late]);
      this.succeeded();
      return value;
    } finally {
      for (const timer of timers.splice(0)) clearTimeout(timer);
    }
  }
}

/** @type {(problem: string) => Error} */
export function stalledError(problem) {
  const text = `${problem}; the network may be too slow for the size of a message, and the client keeps trying`;
  return Object.assign(new Error(text), { name: "TimeoutError" });
}
