// An edge pauses a replay while its send queue is half full, and checks again within 200 ms. A reply can pass it then.
const longReplay = 64 * 2 ** 10; // bytes or characters
const replayPause = 250;
const maxRounds = 8; // a busy connection always looks like a long replay

/**
 * Echo follows the heartbeats of a connection by their refs, which grow. The reply to a heartbeat
 * proves that the connection works, and that all frames which the edge had queued have arrived. Nothing
 * else marks the end of the messages that follow a resumed join.
 */
export class Echo {
  /** @param {import("./connection.js").Connection} owner */
  constructor(owner) {
    this.owner = owner;
    this.sent = 0;
    this.replied = 0;
    this.doubted = -1; // the latest heartbeat before the device lost its network or slept
    this.size = 0; // of the frames since the latest reply
    this.rounds = 0; // how many further heartbeats may wait for the end of a long replay
    this.timer = /** @type {ReturnType<typeof setTimeout> | undefined} */ (undefined); // before the next one
    this.listeners = /** @type {Set<() => void>} */ (new Set());
  }

  /** @returns {boolean} whether the connection may be dead, although it is open */
  get inDoubt() {
    return this.replied <= this.doubted;
  }

  /** @returns {void} */
  opened() {
    clearTimeout(this.timer);
    [this.replied, this.doubted, this.size, this.rounds] = [this.sent, -1, 0, 0];
  }

  /** @returns {void} */
  doubt() {
    this.doubted = this.sent;
    this.announce();
  }

  /** @type {(frame: import("./wire.js").Frame, size: number) => void} */
  heard({ topic, event, ref }, size) {
    this.size += size;
    const isAwaited = Number(ref) > this.replied && Number(ref) <= this.sent; // ping of phoenix.js sends heartbeats too
    if (topic !== "phoenix" || event !== "phx_reply" || !isAwaited) return;
    const mayContinue = this.rounds > 0 && this.size >= longReplay;
    [this.size, this.rounds] = [0, mayContinue ? this.rounds - 1 : 0];
    if (mayContinue) {
      this.timer = setTimeout(() => this.owner.isOpen && this.owner.beat(), replayPause);
    } else {
      this.replied = Number(ref);
      this.announce();
    }
  }

  /** @type {(mark: number) => void} asks for a later heartbeat, which channels that resume together share */
  request(mark) {
    if (!this.owner.isOpen || this.replied > mark) return;
    if (this.replied < this.sent) return; // the listeners ask again after that reply
    this.rounds = maxRounds;
    this.owner.beat();
  }

  /** @returns {void} */
  announce() {
    for (const listener of [...this.listeners]) listener();
  }
}
