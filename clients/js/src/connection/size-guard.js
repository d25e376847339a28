/** @import { ChannelState } from "../channel/channel.js" */
/** @import { Outgoing } from "../channel/message.js" */

// Each message has a score, its suspicion, and is given up when that reaches this limit. A refusal as too large adds 2,
// and a long-poll request without a response adds 1.
const suspicionLimit = 4;
const minProxyLimit = 64 * 2 ** 10; // bytes that every proxy is assumed to allow

/**
 * SizeGuard finds a message that is too large for the edge or a proxy. Such a message ends each connection that carries
 * it, and would block all channels of the socket for ever.
 *
 * The edge does not name the message, so the largest frame of such a connection becomes a suspect. A suspect travels
 * alone: it waits until no other message is in transit, and the others wait for it. A reply clears the suspect. If it
 * ends the connection again instead, its suspicion grows until it is given up.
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

  /**
   * written notes each frame that the wire writes.
   * @type {(ref: string | null, data: string | ArrayBuffer) => void}
   */
  written(ref, data) {
    const size = typeof data === "string" ? data.length : data.byteLength;
    if (size > this.largest.size) this.largest = { ref: ref ?? "", size };
  }

  /**
   * refused follows the close code 1009 or the status 413, which say that a frame was too large.
   * @returns {void}
   */
  refused() {
    this.blame(2);
  }

  /**
   * perhapsRefused follows a long-poll request without a response. A browser can hide a proxy's error page that way.
   * @returns {void}
   */
  perhapsRefused() {
    if (this.largest.size > minProxyLimit) this.blame(1);
  }

  /**
   * blame adds to the suspicion of the message in the largest frame, if that frame belongs to an outbox.
   * @type {(weight: number) => void}
   */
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
   * admits reports whether a message may be written now. A suspect waits until no channel has a message in transit, and
   * any other message waits while a suspect is the next one of some channel.
   * @type {(message: Outgoing) => boolean}
   */
  admits(message) {
    if (this.suspects.size === 0) return true;

    const outboxes = Array.from(this.channels, ({ outbox }) => outbox);
    if (this.suspects.has(message)) return outboxes.every(({ round }) => round.size === 0);
    return !outboxes.some(({ next }) => next && this.suspects.has(next));
  }

  /**
   * passed follows the end of an attempt or a round, and continues the channels that have waited for it. The message,
   * if there is one, has had a reply or has left its outbox, so it is no suspect any more.
   * @type {(message?: Outgoing) => void}
   */
  passed(message) {
    if (this.suspects.size === 0) return;

    const wasSuspect = message && this.suspects.delete(message);
    if (wasSuspect) message.suspicion = 0;
    for (const { outbox } of this.channels) outbox.flushSoon();
  }
}
