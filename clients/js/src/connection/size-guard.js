/** @import { ChannelState } from "../channel/channel.js" */
/** @import { Outgoing } from "../channel/message.js" */

// A refusal adds 2 to the suspicion of a message, and a long-poll request without a response adds 1.
const suspicionLimit = 4;
const minProxyLimit = 64 * 2 ** 10; // bytes that every proxy is assumed to allow

/**
 * SizeGuard finds the message for whose size connections end. The edge does not name it, so the
 * largest frame of such a connection becomes a suspect. A suspect travels alone on its socket, and
 * is given up if that ends the connection again.
 */
export class SizeGuard {
  /** @param {Set<ChannelState>} channels */
  constructor(channels) {
    this.channels = channels;
    /**
     * The messages that have to travel alone.
     * @type {Set<Outgoing>}
     */
    this.suspects = new Set();
    /** The largest frame of this connection, which can also be a plain push or a join. */
    this.largest = { ref: "", size: 0 };
  }

  /** @returns {void} */
  reset() {
    this.largest = { ref: "", size: 0 };
  }

  /** @type {(ref: string | null, data: string | ArrayBuffer) => void} */
  written(ref, data) {
    const size = typeof data === "string" ? data.length : data.byteLength;
    if (size > this.largest.size) this.largest = { ref: ref ?? "", size };
  }

  /** @returns {void} */
  refused() {
    this.blame(2);
  }

  /** @returns {void} */
  perhapsRefused() {
    if (this.largest.size > minProxyLimit) this.blame(1);
  }

  /** @type {(weight: number) => void} */
  blame(weight) {
    const { ref } = this.largest;
    this.reset();
    for (const { outbox } of this.channels) {
      const message = outbox.find(ref);
      if (!message) continue;
      this.suspects.add(message);
      message.suspicion += weight;
      if (message.suspicion >= suspicionLimit) outbox.giveUp(message, "message too large");
    }
  }

  /**
   * admits reports whether a message may be written now.
   * @type {(message: Outgoing) => boolean}
   */
  admits(message) {
    if (this.suspects.size === 0) return true;
    const outboxes = Array.from(this.channels, ({ outbox }) => outbox);
    if (this.suspects.has(message)) return outboxes.every(({ round }) => round.size === 0);
    return !outboxes.some(({ next }) => next && this.suspects.has(next));
  }

  /**
   * passed clears a suspect whose attempt has ended, and continues the channels that have waited for it.
   * @type {(message?: Outgoing) => void}
   */
  passed(message) {
    if (this.suspects.size === 0) return;

    const wasSuspect = message && this.suspects.delete(message);
    if (wasSuspect) message.suspicion = 0;
    for (const { outbox } of this.channels) outbox.flushSoon();
  }
}
