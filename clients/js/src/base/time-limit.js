import { usualTimeLimit, tooSlow } from "./callback.js";

/**
 * The longest time limit of a handshake or a request for a token. Both are small, and an attempt that hangs delays the
 * return after an outage.
 */
export const longestRequest = 80_000;
// The longest time limit of anything else, which may include a large message on a slow network.
const longestTransfer = 3_600_000;
/** This many failures in a row are reported to the application. A single lost connection can cause two. */
export const worthReporting = 3;

/** TimeLimit is the time limit of something that is repeated. It doubles with each timeout, until a success. */
export class TimeLimit {
  constructor(longest = longestTransfer) {
    this.longest = longest;
    /** The usual limit is multiplied by this number. */
    this.factor = 1;
    /** The number of failures in a row. */
    this.failures = 0;
    /** This function cuts the time that is left for the latest call of within down to the usual limit. */
    this.shorten = () => {};
  }

  /**
   * limit returns the present limit, which is never below the usual one.
   * @type {(usual?: number) => number}
   */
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
   * @param {number} usual is the limit before any timeout has doubled it
   * @param {string} name names the function in the error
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

/**
 * stalledError returns the report of something that keeps timing out.
 * @type {(problem: string) => Error}
 */
export function stalledError(problem) {
  const text = `${problem}; the network may be too slow for the size of a message, and the client keeps trying`;
  return Object.assign(new Error(text), { name: "TimeoutError" });
}
