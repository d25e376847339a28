import { patience } from "../base/callback.js";
import { now } from "../base/clock.js";
import { Patience, stalledError } from "../base/time-limit.js";

/**
 * Silence decides how long a connection may be silent. A large message on a slow network looks like a
 * dead connection, and the next connection carries it again. So that one has more time until it has
 * caught up: its channels have their replies, and no replay holds up a heartbeat.
 */
export class Silence {
  /** @param {import("./connection.js").Connection} owner */
  constructor(owner) {
    this.owner = owner;
    this.patience = new Patience();
    this.openedAt = 0;
    this.check = /** @type {string | null} */ (null); // the ref of that heartbeat, until the next one is due
  }

  /** @returns {void} */
  opened() {
    [this.openedAt, this.check] = [now(), null];
  }

  /** @returns {void} */
  timedOut() {
    if (this.patience.timedOut()) this.report();
  }

  /** @returns {void} Edges and proxies have time limits too, and their close frame cannot pass a large message. */
  broken() {
    if (now() - this.openedAt >= patience && this.patience.failed()) this.report();
  }

  /** @returns {void} The application may disconnect, so it is called after the end of the connection. */
  report() {
    void Promise.resolve(stalledError("connections end before they have caught up")).then(this.owner.report);
  }

  /** @type {(frame: import("./wire.js").Frame) => void} */
  heard({ ref }) {
    if (this.patience.failures > 0) void Promise.resolve().then(() => this.handled(ref));
  }

  /** @type {(ref: string | null) => void} follows a frame, and the pushes that it has caused */
  handled(ref) {
    const { owner } = this;
    if (!owner.isOpen || [...owner.channels].some(({ isBehind }) => isBehind)) {
      this.check = null;
    } else if (this.check === null) {
      this.check = owner.beat();
    } else if (this.check === ref) {
      this.patience.succeeded();
      if (owner.wire.polls) owner.beat(); // its reply ends the poll that still has the longer limit
    }
  }
}
