import { Hold, longestPause } from "../base/backoff.js";
import { watchDevice } from "../base/device.js";
import { withoutSecrets } from "../base/secrets.js";

/** @import { ConnectionState } from "../../index.js" */

/**
 * Line is what a Connector keeps open: a socket, or a stream of server-sent events.
 * @typedef {object} Line
 * @property {() => true | Promise<boolean>} prepare gets a token in a limited time, and reports whether dial may follow
 * @property {() => void} dial begins a connection, which opens or fails in a limited time
 * @property {() => void} redial follows a pause, and leads to attempt
 * @property {(networkChanged: boolean) => void} probe finds out whether the connection or the attempt still works
 * @property {() => void} [offline] follows the browser's report that it has no network
 * @property {() => void} suspend ends the connection of a page that the user has left
 * @property {(failures: number) => number} pauseAfter
 * @property {(error: unknown) => void} report
 */

/**
 * Connector is the state machine of every connection of the package. Its invariant: between start
 * and stop, the line is open, an attempt runs, or the timer leads to the next attempt.
 *
 *     closed ──start──▶ connecting ──▶ open
 *                         ▲    │        │
 *                       timer  ▼        │
 *                         waiting ◀─────┘
 */
export class Connector {
  /** @param {Line} line */
  constructor(line) {
    this.line = line;
    this.state = /** @type {ConnectionState} */ ("closed");
    this.listeners = /** @type {Set<(state: ConnectionState) => void>} */ (new Set());
    this.transitions = 0; // a token that arrives after a further one begins no connection
    this.failures = 0; // in a row
    this.hold = new Hold();
    this.timer = /** @type {ReturnType<typeof setTimeout> | undefined} */ (undefined); // ends with its state
    this.unwatch = () => {};
  }

  /** @returns {boolean} */
  get busy() {
    return this.state === "connecting" || this.state === "open";
  }

  /** @type {(state: ConnectionState) => void} */
  enter(state) {
    clearTimeout(this.timer);
    this.transitions++;
    if (state === this.state) return;
    if (this.state === "closed") this.unwatch = watchDevice(this);
    if (state === "closed") this.unwatch();
    this.state = state;
    this.announce();
  }

  /** @returns {void} A listener may connect or disconnect, so it runs after the transition. */
  announce() {
    const { state } = this;
    for (const listener of this.listeners) void Promise.resolve().then(() => this.listeners.has(listener) && listener(state));
  }

  /** @type {(milliseconds: number, action: () => void) => void} replaces the timer of the current state */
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
    this.enter("closed");
  }

  /** @returns {Promise<void>} dials before it returns, if the line needs no token */
  async attempt() {
    this.enter("connecting");
    const { line, transitions } = this;
    try {
      const preparing = line.prepare();
      const ready = preparing === true || (await preparing);
      if (transitions !== this.transitions) return;
      if (ready) line.dial();
      else this.fail();
    } catch (error) {
      this.fail();
      line.report(withoutSecrets(error));
    }
  }

  /** @returns {void} follows the end of an attempt or a connection */
  fail() {
    if (this.busy) this.wait(this.line.pauseAfter(++this.failures));
  }

  /** @type {(pause: number) => void} */
  wait(pause) {
    this.enter("waiting");
    this.after(this.hold.extend(pause), () => {
      this.wait(longestPause); // phoenix.js makes no attempt while its page is hidden
      this.line.redial();
    });
  }

  /** @type {(networkChanged: boolean) => void} */
  wake(networkChanged) {
    if (networkChanged) this.failures = 0;
    if (this.state === "waiting") this.wait(0);
    if (this.busy) this.line.probe(networkChanged);
  }

  /** @returns {void} */
  offline() {
    this.line.offline?.();
  }

  /** @returns {void} A page in the cache of the back button runs no timers, so the pause lasts until wake. */
  suspend() {
    if (this.state === "closed") return;
    this.wait(longestPause);
    this.line.suspend();
  }
}
