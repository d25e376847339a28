import { usualTimeLimit } from "../base/callback.js";
import { now } from "../base/clock.js";
import { soon } from "../base/microtask.js";
import { TimeLimit, stalledError } from "../base/time-limit.js";

/**
 * ReadTimeout decides how long a connection may be silent. A large message on a slow network looks like a dead
 * connection, and the next connection carries the same message again. So each timeout doubles the limit, until a
 * connection has caught up.
 *
 * After such a timeout, each frame advances a check of whether the connection has caught up. It has three steps:
 * - The connection is behind while a channel waits for the reply to its join, or to a message that was queued before
 *   the join. checkRef is null.
 * - Once no channel is behind, the check sends a heartbeat, and keeps its ref in checkRef.
 * - If the reply arrives before the next regular heartbeat, no replay has held it up. The usual limit applies again.
 */
export class ReadTimeout {
  /** @param {import("./connection.js").Connection} owner */
  constructor(owner) {
    this.owner = owner;
    this.timeLimit = new TimeLimit();
    this.openedAt = 0;
    /**
     * The ref of the heartbeat whose reply would show that the connection has caught up, or null.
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
   * cancelCheck begins the check again, because the next regular heartbeat is due before the reply has arrived.
   * @returns {void}
   */
  cancelCheck() {
    this.checkRef = null;
  }

  /**
   * timedOut doubles the limit after a connection has been silent for too long.
   * @returns {void}
   */
  timedOut() {
    const isWorthReporting = this.timeLimit.timedOut();
    if (isWorthReporting) this.report();
  }

  /**
   * broken counts a connection that has broken after some time. Edges and proxies have time limits too, and their close
   * frame cannot overtake a large message.
   * @returns {void}
   */
  broken() {
    if (now() - this.openedAt < usualTimeLimit) return;

    const isWorthReporting = this.timeLimit.failed();
    if (isWorthReporting) this.report();
  }

  /**
   * report calls the application in a microtask, after the end of the connection, because it may disconnect.
   * @returns {void}
   */
  report() {
    void Promise.resolve(stalledError("connections end before they have caught up")).then(this.owner.report);
  }

  /**
   * receive advances the check in a microtask, when the channels have handled the frame and sent what follows from it.
   * @type {(frame: import("./wire.js").Frame) => void}
   */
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
      this.checkRef = owner.heartbeats.send();
    } else if (this.checkRef === ref) {
      this.timeLimit.succeeded();
      if (owner.wire.polls) owner.heartbeats.send(); // its reply ends the poll that still has the longer limit
    }
  }
}
