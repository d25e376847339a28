import { backoff, retryTime } from "../base/backoff.js";
import { isPromise, tooSlow } from "../base/callback.js";
import { now } from "../base/clock.js";
import { TimeLimit } from "../base/time-limit.js";

const longestLoad = 320_000;
const quickRepeats = 3; // requested calls in a row that follow the shortest pause
const calmTime = 20_000; // without a request, which ends the row

/** Loader calls onLoad or onGap of a reader until it succeeds, the channel is closed, or a later call takes over. */
export class Loader {
  /**
   * @param {import("./reader.js").Reader} reader
   * @param {"onLoad" | "onGap"} name
   */
  constructor(reader, name) {
    this.reader = reader;
    this.name = name;
    /** Whether the state of the application is incomplete, which it is until a call succeeds. */
    this.unfinished = false;
    /**
     * The running call whose result counts.
     * @type {{ abort(): void } | null}
     */
    this.call = null;
    /** Whether that call began too early to complete the state. */
    this.again = false;
    /** The number of failed calls in a row. */
    this.failures = 0;
    /** The number of requested calls in a row. */
    this.repeats = 0;
    /** When the latest of them was planned. */
    this.repeated = -Infinity;
    /**
     * The error of the latest call, until one succeeds.
     * @type {unknown}
     */
    this.error = null;
    this.timeLimit = new TimeLimit(longestLoad);
    /**
     * It ends the running call, or the pause before the next one.
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
  }

  /** @returns {boolean} */
  get exists() {
    return Boolean(this.reader.app[this.name]);
  }

  /** @returns {void} */
  start() {
    this.failures = 0;
    void this.attempt();
  }

  /**
   * request asks for a call that begins later than now, and disturbs none that runs.
   * @returns {void}
   */
  request() {
    if (this.call) this.again = true;
    else if (!this.unfinished) this.repeat();
  }

  /**
   * repeat plans a requested call. It backs off, because a listener can fail at every message.
   * @returns {void}
   */
  repeat() {
    this.repeats = now() - this.repeated < calmTime ? this.repeats + 1 : 0;
    this.repeated = now();
    this.failures = Math.max(this.repeats - quickRepeats, 0);
    this.pause();
  }

  /** @returns {void} */
  cancel() {
    const { call } = this;
    clearTimeout(this.timer);
    this.call = null;
    this.again = false;
    call?.abort();
  }

  /** @type {(shortest?: number) => void} */
  pause(shortest = 0) {
    this.cancel();
    this.unfinished = true;
    if (this.reader.finished) return;

    const pause = backoff.rejoinAfterMs(++this.failures);
    this.timer = setTimeout(() => this.attempt(), Math.max(pause, shortest));
  }

  /** @returns {Promise<void>} */
  async attempt() {
    const { reader } = this;
    this.cancel();
    if (reader.finished) return;
    if (reader.hasLostLogin()) return this.pause();
    const controller = globalThis.AbortController && new AbortController(); // it is no part of the language
    const call = { abort: () => controller?.abort() };
    this.call = call;
    this.unfinished ||= reader.ordered; // otherwise a function that loads at once may read the new cursor
    this.timer = setTimeout(() => this.overdue(), this.timeLimit.limit());
    try {
      const result = reader.app[this.name]?.(controller?.signal);
      this.unfinished = true;
      if (isPromise(result)) await result;
      if (call === this.call) this.succeeded();
      else if (!this.unfinished) reader.reload(this); // the outdated result may have replaced newer state
    } catch (error) {
      if (call !== this.call) return;
      this.pause(retryTime(Object(error)));
      this.error = error ?? new Error(`${this.name} of "${reader.topic}" failed`);
      reader.report(error);
    }
    reader.proceed();
  }

  /** @returns {void} */
  succeeded() {
    clearTimeout(this.timer);
    this.call = this.error = null;
    this.unfinished = false;
    this.failures = 0;
    this.timeLimit.succeeded();
    if (this.again) this.repeat();
  }

  /**
   * overdue reports a slow call, and gives it up only if messages wait for it.
   * @returns {void}
   */
  overdue() {
    const { reader } = this;
    const limit = this.timeLimit.limit();
    if (reader.ordered) {
      this.timeLimit.timedOut();
      this.pause();
    }
    this.error = tooSlow(`${this.name} of "${reader.topic}"`, limit);
    reader.report(this.error);
    reader.proceed();
  }
}
