import { guarded } from "../base/callback.js";

// An edge pauses a long replay while its send queue is half full, and checks again within 200 ms. The reply to a
// heartbeat can overtake the rest of the replay then. So after this much data, the client pauses and sends another
// heartbeat.
const longReplay = 64 * 2 ** 10; // bytes or characters
const replayPause = 250; // milliseconds
// The number of these further heartbeats needs a bound, because a busy connection always looks like a long replay.
const maxRounds = 8;

/**
 * Heartbeats sends the heartbeats of a connection, and knows which of them have their reply. A reply proves two things:
 * - The connection works. That is in doubt after the device has slept or lost its network.
 * - All frames that the edge had queued have arrived. Nothing else marks the end of the messages that the edge replays
 *   after a resumed join.
 *
 * Refs only grow. A caller therefore notes sentRef as its mark, and has its proof once repliedRef is above the mark.
 */
export class Heartbeats {
  /** @param {import("./connection.js").Connection} owner */
  constructor(owner) {
    this.owner = owner;
    /** The ref of the latest heartbeat. */
    this.sentRef = 0;
    /** The ref of the latest heartbeat whose reply counts as a proof. It is never above sentRef. */
    this.repliedRef = 0;
    /** The ref of the latest heartbeat before the device lost its network or slept, or -1. */
    this.proofAfterRef = -1;
    /** The size of the frames since the latest reply. */
    this.size = 0;
    /** How many further heartbeats may wait for the end of a long replay. */
    this.rounds = 0;
    /**
     * The timer ends the pause before the next of these heartbeats.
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

  /**
   * opened begins a new connection, on which the earlier heartbeats get no reply.
   * @returns {void}
   */
  opened() {
    clearTimeout(this.timer);
    this.repliedRef = this.sentRef;
    this.proofAfterRef = -1;
    this.size = this.rounds = 0;
  }

  /**
   * send writes a heartbeat, and returns its ref. It sets no time limit for the reply.
   * @returns {string}
   */
  send() {
    const { wire } = this.owner;
    const ref = wire.makeRef();
    this.sentRef = Number(ref);
    wire.write({ topic: "phoenix", event: "heartbeat", payload: {}, ref, join_ref: null });
    return ref;
  }

  /**
   * requireProof treats the connection as possibly dead until a later heartbeat has its reply.
   * @returns {void}
   */
  requireProof() {
    this.proofAfterRef = this.sentRef;
    this.announce();
  }

  /**
   * receive takes each frame with its size. A reply after a long replay leads to another heartbeat instead of a proof.
   * @type {(frame: import("./wire.js").Frame, size: number) => void}
   */
  receive({ topic, event, ref }, size) {
    this.size += size;

    // The method ping of phoenix.js sends heartbeats too, whose replies do not count.
    const isAwaited = Number(ref) > this.repliedRef && Number(ref) <= this.sentRef;
    if (topic !== "phoenix" || event !== "phx_reply" || !isAwaited) return;

    const replayMayContinue = this.rounds > 0 && this.size >= longReplay;
    this.size = 0;
    if (replayMayContinue) {
      this.rounds--;
      this.timer = setTimeout(() => this.owner.isOpen && this.send(), replayPause);
    } else {
      this.rounds = 0;
      this.repliedRef = Number(ref);
      this.announce();
    }
  }

  /**
   * request sends a heartbeat unless one after the mark has its reply. Only one is under way at a time, so channels
   * that resume together share it.
   * @type {(mark: number) => void}
   */
  request(mark) {
    if (!this.owner.isOpen || this.repliedRef > mark) return;
    if (this.repliedRef < this.sentRef) return; // the listeners ask again after that reply

    this.rounds = maxRounds;
    this.send();
  }

  /** @returns {void} */
  announce() {
    for (const listener of [...this.listeners]) guarded(this.owner.report, listener);
  }
}
