import { RetryAfter, SkippedPause, longestPause } from "../base/backoff.js";
import { watchDevice } from "../base/device.js";
import { soon } from "../base/microtask.js";
import { withoutSecrets } from "../base/secrets.js";

/** @import { ConnectionState } from "../../index.js" */

/**
 * Connectable is what a Connector keeps open: a socket, or a stream of server-sent events.
 * @typedef {object} Connectable
 * @property {() => true | Promise<boolean>} prepare gets a token in a limited time, and reports whether dial may follow
 * @property {() => void} dial begins a connection, which opens or fails in a limited time
 * @property {() => void} redial is called at the end of a pause, and leads to a call of the method attempt
 * @property {(networkChanged: boolean) => void} probe finds out whether the connection or the attempt still works
 * @property {() => void} [offline] is called when the browser reports that it has no network
 * @property {() => void} suspend ends the connection of a page that the user has left
 * @property {(failures: number) => number} pauseAfter returns the pause after this many failures in a row
 * @property {(error: unknown) => void} report
 */

/**
 * Connector is the state machine of every connection of the package. Its invariant: between start
 * and stop, the target is open, an attempt runs, or the timer leads to the next attempt.
 *
 *     closed ──start──▶ connecting ──▶ open
 *                         ▲    │        │
 *                       timer  ▼        │
 *                         waiting ◀─────┘
 *
 * The method stop leads from every state to closed. The events of the device call wake, offline and suspend.
 */
export class Connector {
  /** @param {Connectable} target */
  constructor(target) {
    this.target = target;
    /**
     * The current state. Only enter changes it.
     * @type {ConnectionState}
     */
    this.state = "closed";
    /**
     * These functions are called in a microtask after each change of the state.
     * @type {Set<(state: ConnectionState) => void>}
     */
    this.listeners = new Set();
    /** The number of calls of enter. An attempt uses it to notice that it was overtaken while it waited for a token. */
    this.transitions = 0;
    /** The number of failed attempts in a row. */
    this.failures = 0;
    /** The time before which a busy edge has asked the client not to connect again. */
    this.retryAfter = new RetryAfter();
    /** The pause that the client has left out after an edge has moved it to another edge. */
    this.skippedPause = new SkippedPause();
    /**
     * The timer belongs to the current state, and ends with it.
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
    /** This function removes the listeners of the device's events, which are in place unless the state is "closed". */
    this.unwatch = () => {};
  }

  /**
   * Whether there is a connection, or an attempt is running.
   * @returns {boolean}
   */
  get busy() {
    return this.state === "connecting" || this.state === "open";
  }

  /**
   * enter changes the state. It ends the timer even if the state stays the same.
   * @type {(state: ConnectionState) => void}
   */
  enter(state) {
    clearTimeout(this.timer);
    this.transitions++;
    if (state === this.state) return;

    if (this.state === "closed") this.unwatch = watchDevice(this);
    if (state === "closed") this.unwatch();
    this.state = state;
    this.announce();
  }

  /**
   * announce calls the listeners in a microtask, after the transition, because they may connect or disconnect.
   * @returns {void}
   */
  announce() {
    const { state } = this;
    for (const listener of this.listeners) soon(() => this.listeners.has(listener) && listener(state));
  }

  /**
   * after replaces the timer of the current state.
   * @type {(milliseconds: number, action: () => void) => void}
   */
  after(milliseconds, action) {
    clearTimeout(this.timer);
    this.timer = setTimeout(action, milliseconds);
  }

  /** @returns {Promise<void>} */
  async start() {
    if (this.state === "closed") await this.attempt();
  }

  /** @returns {void} */
  stop() {
    this.failures = 0;
    this.skippedPause.end();
    this.enter("closed");
  }

  /**
   * attempt prepares the target, and dials. If the target needs no token, it dials before it returns.
   * @returns {Promise<void>}
   */
  async attempt() {
    this.enter("connecting");
    const { target, transitions } = this;

    try {
      const preparing = target.prepare();
      const ready = preparing === true || (await preparing);
      if (transitions !== this.transitions) return; // a stop or another attempt has come first

      if (ready) target.dial();
      else this.fail();
    } catch (error) {
      this.fail();
      target.report(withoutSecrets(error));
    }
  }

  /**
   * fail plans the next attempt after the end of an attempt or a connection.
   * @returns {void}
   */
  fail() {
    this.skippedPause.end();
    if (this.busy) this.wait(this.target.pauseAfter(++this.failures));
  }

  /**
   * wait enters the state "waiting" for a pause, or for longer if an edge has asked for that.
   * @type {(pause: number) => void}
   */
  wait(pause) {
    this.enter("waiting");
    this.after(this.retryAfter.extend(pause), () => {
      // phoenix.js makes no attempt while its page is hidden, so the next pause is planned before redial. If an attempt
      // does begin, it cancels that pause.
      this.wait(longestPause);
      this.target.redial();
    });
  }

  /**
   * wake follows a sign that the network or the page is back. It ends a pause, or checks the connection.
   * @type {(networkChanged: boolean) => void}
   */
  wake(networkChanged) {
    if (networkChanged) this.failures = 0;
    if (this.state === "waiting") this.wait(0);
    if (this.busy) this.target.probe(networkChanged);
  }

  /** @returns {void} */
  offline() {
    this.target.offline?.();
  }

  /**
   * suspend ends the connection of a page that the user has left. A page in the cache of the back button runs no
   * timers, so the pause lasts until wake.
   * @returns {void}
   */
  suspend() {
    if (this.state === "closed") return;
    this.wait(longestPause);
    this.target.suspend();
  }
}
