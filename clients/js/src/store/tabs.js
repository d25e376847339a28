import { guarded } from "../base/callback.js";

/** @import { Ending } from "../channel/persistence.js" */

/** Tabs exchanges the endings of stored messages with the other tabs that have a topic open, and may hold a copy. */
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
