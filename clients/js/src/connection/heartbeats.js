import { guarded } from "../base/callback.js";

// An edge pauses a replay while its send queue is half full, and checks again within 200 ms. A reply can pass it then.
const longReplay = 64 * 2 ** 10; // bytes or characters
const replayPause = 250;
const maxRounds = 8; // a busy connection always looks like a long replay

/**
 * Heartbeats follows the heartbeats of a connection by their refs, which grow. The reply to a heartbeat
 * proves that the connection works, and that all frames which the edge had queued have arrived. Nothing
 * else marks the end of the messages that follow a resumed join.
 */
export class Heartbeats {
  /** @param {import("./connection.js").Connection} owner */
  constructor(owner) {
    this.owner = owner;
    this.sentRef = 0;
    this.repliedRef = 0;
    /** The ref of the latest heartbeat before the device lost its network or slept. */
    this.proofAfterRef = -1;
    /** The size of the frames since the latest reply. */
    this.size = 0;
    /** How many further heartbeats may wait for the end of a long replay. */
    this.rounds = 0;
    /**
     * It ends the pause before the next of these heartbeats.
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
    /**
     * These functions are called after each proof, and when the connection falls into doubt.
     * @type {Set<() => void>}
     */
    this.listeners = new Set();
  }

  /**
   * Whether the connection may be dead, although it is open.
   * @returns {boolean}
   */
  get awaitsProof() {
    return this.repliedRef <= this.proofAfterRef;
  }

  /** @returns {void} */
  opened() {
    clearTimeout(this.timer);
    this.repliedRef = this.sentRef;
    this.proofAfterRef = -1;
    this.size = this.rounds = 0;
  }

  /** @type {(ref: string) => void} */
  sent(ref) {
    this.sentRef = Number(ref);
  }

  /**
   * requireProof treats the connection as possibly dead until a later heartbeat has its reply.
   * @returns {void}
   */
  requireProof() {
    this.proofAfterRef = this.sentRef;
    this.announce();
  }

  /** @type {(frame: import("./wire.js").Frame, size: number) => void} */
  receive({ topic, event, ref }, size) {
    this.size += size;
    // Ping of phoenix.js sends heartbeats too.
    const isAwaited = Number(ref) > this.repliedRef && Number(ref) <= this.sentRef;
    if (topic !== "phoenix" || event !== "phx_reply" || !isAwaited) return;

    const replayMayContinue = this.rounds > 0 && this.size >= longReplay;
    this.size = 0;
    if (replayMayContinue) {
      this.rounds--;
      this.timer = setTimeout(() => this.owner.isOpen && this.owner.sendHeartbeat(), replayPause);
    } else {
      this.rounds = 0;
      this.repliedRef = Number(ref);
      this.announce();
    }
  }

  /**
   * request asks for a later heartbeat, which channels that resume together share.
   * @type {(mark: number) => void}
   */
  request(mark) {
    if (!this.owner.isOpen || this.repliedRef > mark) return;
    if (this.repliedRef < this.sentRef) return; // the listeners ask again after that reply
    this.rounds = maxRounds;
    this.owner.sendHeartbeat();
  }

  /** @returns {void} */
  announce() {
    for (const listener of [...this.listeners]) guarded(this.owner.report, listener);
  }
}
