import { usualTimeLimit } from "../base/callback.js";
import { now } from "../base/clock.js";
import { soon } from "../base/microtask.js";
import { TimeLimit, stalledError } from "../base/time-limit.js";

/**
 * ReadTimeout decides how long a connection may be silent. A large message on a slow network looks like a
 * dead connection, and the next connection carries it again. So that one has more time until it has
 * caught up: its channels have their replies, and no replay holds up a heartbeat.
 */
export class ReadTimeout {
  /** @param {import("./connection.js").Connection} owner */
  constructor(owner) {
    this.owner = owner;
    this.timeLimit = new TimeLimit();
    this.openedAt = 0;
    /**
     * The ref of the heartbeat whose reply shows that the connection has caught up, until the next one is due.
     * @type {string | null}
     */
    this.checkRef = null;
  }

  /** @returns {void} */
  opened() {
    this.openedAt = now();
    this.checkRef = null;
  }

  /**
   * cancelCheck gives up the heartbeat that was to show that the connection has caught up, because the next one is due.
   * @returns {void}
   */
  cancelCheck() {
    this.checkRef = null;
  }

  /** @returns {void} */
  timedOut() {
    const isWorthReporting = this.timeLimit.timedOut();
    if (isWorthReporting) this.report();
  }

  /**
   * broken counts a connection that has broken late. Edges and proxies have time limits too, and their close frame
   * cannot pass a large message.
   * @returns {void}
   */
  broken() {
    if (now() - this.openedAt < usualTimeLimit) return;

    const isWorthReporting = this.timeLimit.failed();
    if (isWorthReporting) this.report();
  }

  /**
   * report calls the application after the end of the connection, because it may disconnect.
   * @returns {void}
   */
  report() {
    void Promise.resolve(stalledError("connections end before they have caught up")).then(this.owner.report);
  }

  /** @type {(frame: import("./wire.js").Frame) => void} */
  receive({ ref }) {
    if (this.timeLimit.failures > 0) soon(() => this.check(ref));
  }

  /**
   * check takes the next step of the check, after a frame with this ref.
   * @type {(ref: string | null) => void}
   */
  check(ref) {
    const { owner } = this;
    if (!owner.isOpen || [...owner.channels].some(({ isBehind }) => isBehind)) {
      this.checkRef = null;
    } else if (this.checkRef === null) {
      this.checkRef = owner.sendHeartbeat();
    } else if (this.checkRef === ref) {
      this.timeLimit.succeeded();
      if (owner.wire.polls) owner.sendHeartbeat(); // its reply ends the poll that still has the longer limit
    }
  }
}
