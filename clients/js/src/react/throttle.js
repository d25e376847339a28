// This many changes in a row apply at once, and later ones wait from 250 ms up to 30 s.
const immediateChanges = 3;
const changesUntilWarning = 8;

/**
 * ChangeThrottle decides when a hook applies a new URL or new topics. Usually that happens at once. But a URL that
 * contains the time differs in every render, so each load would cause a render, and each render a load. Such changes
 * are delayed more and more. A URL that follows a text field is not slowed down for long, because the render after a
 * load has the same URL again.
 */
export class ChangeThrottle {
  /**
   * @param {string} caller
   * @param {() => void} apply
   */
  constructor(caller, apply) {
    /** @private */
    this.caller = caller;
    /** @private */
    this.apply = apply;
    /**
     * The key of the previous render.
     * @private
     * @type {unknown}
     */
    this.key = undefined;
    /**
     * The number of changes that were applied since two renders in a row had the same key.
     * @private
     */
    this.changes = 0;
    /**
     * @private
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
  }

  /**
   * rendered follows each render. The key stands for its arguments, and differs says whether they have yet to be
   * applied.
   * @type {(key: unknown, differs: boolean) => void}
   */
  rendered(key, differs) {
    if (key === this.key) this.changes = 0;
    this.key = key;

    if (!differs) return this.cancel();
    if (this.changes < immediateChanges) return this.applyNow();
    this.timer ??= setTimeout(() => this.applyNow(), Math.min(250 * 2 ** (this.changes - immediateChanges), 30_000));
  }

  /** @returns {void} */
  cancel() {
    clearTimeout(this.timer);
    this.timer = undefined;
  }

  /**
   * @private
   * @returns {void}
   */
  applyNow() {
    this.cancel();
    if (++this.changes === changesUntilWarning) {
      const advice = "compute values such as the current time outside the render";
      console.warn(`${this.caller}: the URL or the topics differ in every render, so loads are slowed down; ${advice}`);
    }
    this.apply();
  }
}
