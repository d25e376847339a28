import { backoff, retryTime } from "../base/backoff.js";
import { isPromise, tooSlow } from "../base/callback.js";
import { now } from "../base/clock.js";
import { Patience } from "../base/time-limit.js";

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
    this.unfinished = false; // the state of the application is incomplete until a call succeeds
    this.call = /** @type {{ abort(): void } | null} */ (null); // the one that counts, while it runs
    this.again = false; // that call began too early to complete the state
    this.failures = 0; // in a row
    this.repeats = 0; // requested calls in a row
    this.repeated = -Infinity; // when the latest one was planned
    this.error = /** @type {unknown} */ (null); // of the latest call, until one succeeds
    this.patience = new Patience(longestLoad);
    this.timer = /** @type {ReturnType<typeof setTimeout> | undefined} */ (undefined); // of the call, or before the next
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

  /** @returns {void} asks for a call that begins later than now, and disturbs none that runs */
  request() {
    if (this.call) this.again = true;
    else if (!this.unfinished) this.repeat();
  }

  /** @returns {void} plans a requested call. It backs off, because a listener can fail at every message. */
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
    [this.call, this.again] = [null, false];
    call?.abort();
  }

  /** @type {(shortest?: number) => void} */
  pause(shortest = 0) {
    this.cancel();
    this.unfinished = true;
    if (this.reader.finished) return;
    this.timer = setTimeout(() => this.attempt(), Math.max(backoff.rejoinAfterMs(++this.failures), shortest));
  }

  /** @returns {Promise<void>} */
  async attempt() {
    const { reader } = this;
    this.cancel();
    if (reader.finished) return;
    if (reader.foreign()) return this.pause();
    const controller = globalThis.AbortController && new AbortController(); // it is no part of the language
    const call = { abort: () => controller?.abort() };
    this.call = call;
    this.unfinished ||= reader.ordered; // otherwise a function that loads at once may read the new cursor
    this.timer = setTimeout(() => this.overdue(), this.patience.limit());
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
    [this.call, this.unfinished, this.failures, this.error] = [null, false, 0, null];
    this.patience.succeeded();
    if (this.again) this.repeat();
  }

  /** @returns {void} gives up a call only if messages wait for it */
  overdue() {
    const { reader } = this;
    const limit = this.patience.limit();
    if (reader.ordered) {
      this.patience.timedOut();
      this.pause();
    }
    this.error = tooSlow(`${this.name} of "${reader.topic}"`, limit);
    reader.report(this.error);
    reader.proceed();
  }
}
