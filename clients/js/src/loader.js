import { backoff } from "./backoff.js";

/** Loader calls onLoad or onGap until it succeeds, the channel is closed, or a later call takes over. */
export class Loader {
  /**
   * @param {{ ended: boolean, store?: { saveCursor(): void } | null }} owner
   * @param {(() => unknown) | undefined} callback
   * @param {(error: unknown) => void} onError
   */
  constructor(owner, callback, onError) {
    this.owner = owner;
    this.callback = callback;
    this.onError = onError;
    this.unfinished = false; // the latest call has failed, or its promise is pending
    this.calls = 0;
    this.timer = /** @type {ReturnType<typeof setTimeout> | undefined} */ (undefined);
  }

  /** @returns {void} */
  start() {
    void this.attempt(1);
  }

  /** @returns {void} */
  stop() {
    clearTimeout(this.timer);
  }

  /** @type {(tries: number) => Promise<void>} */
  async attempt(tries) {
    const { callback, onError } = this;
    const call = ++this.calls;
    this.stop();
    try {
      const result = callback?.();
      this.unfinished = typeof Object(result).then === "function";
      await result;
      if (call !== this.calls) return;
      this.unfinished = false;
      this.owner.store?.saveCursor();
    } catch (error) {
      if (call === this.calls) this.unfinished = true;
      if (call === this.calls && !this.owner.ended) this.timer = setTimeout(() => this.attempt(tries + 1), backoff.rejoinAfterMs(tries));
      onError(error);
    }
  }
}
