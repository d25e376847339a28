import { guarded } from "../base/callback.js";

/** @import { Ending } from "../channel/persistence.js" */

/**
 * Tabs tells the other tabs of a topic when a stored message has been sent or cancelled, and hears the same from them,
 * because each of them may have the message in its queue. Without a BroadcastChannel, and after close, it does nothing.
 */
export class Tabs {
  /**
   * @param {string} name
   * @param {(error: unknown) => void} report
   * @param {(ending: Ending) => void} onEnding
   */
  constructor(name, report, onEnding) {
    this.report = report;
    try {
      this.channel = new globalThis.BroadcastChannel(`skein ${name}`);
    } catch {
      return; // React Native and Safari before 15.4 lack it, and Firefox refuses it where storage is blocked
    }

    this.channel.onmessage = ({ data }) => onEnding(Object(data));
    Object(this.channel).unref?.(); // otherwise it keeps Node running
  }

  /** @type {(ending: Ending) => void} */
  tell(ending) {
    guarded(this.report, () => this.channel?.postMessage(ending));
  }

  /** @returns {void} */
  close() {
    this.channel?.close();
    this.channel = undefined;
  }
}
