import { Admission } from "../login/identity.js";
import { backoff } from "../base/backoff.js";
import { guarded, patience, reporter } from "../base/callback.js";
import { now } from "../base/clock.js";
import { Connector } from "./connector.js";
import { pageIsHidden } from "../base/device.js";
import { Echo } from "./heartbeats.js";
import { labelOf } from "../login/hints.js";
import { Listing } from "../store/key-scan.js";
import { Logins } from "../login/logins.js";
import { Patience, longestRequest } from "../base/time-limit.js";
import { Silence } from "./read-timeout.js";
import { SizeGuard } from "./size-guard.js";

/** @import { Store } from "../../index.js" */
/** @import { Closing } from "../../phoenix.js" */
/** @import { Authenticator } from "../login/authenticator.js" */
/** @import { ChannelState } from "../channel/channel.js" */
/** @import { Login } from "../login/logins.js" */

export const closeNormal = 1000;
export const closeSessionGone = 3410; // long-poll, which does not say whether a backend has ended the session
const closeKicked = 1001;
const closePolicy = 1008;
const closeTooLarge = 1009;
const closeRestart = 1012; // the edge moves the client
export const closeForbidden = 4403; // the reason is JSON that says why
const closeRefused = 4429; // the reason is JSON with the time to wait
const brokenCodes = [1002, 1006, 1011, 1013, closeSessionGone]; // a time limit of the edge can cause these

/** Connection owns what the channels of a socket share: the wire, the token and the user. It is the line of its Connector. */
export class Connection {
  /** @param {import("./wire.js").Wire} wire */
  constructor(wire) {
    this.wire = wire;
    this.connector = new Connector(this);
    this.channels = /** @type {Set<ChannelState>} */ (new Set());
    this.logins = new Logins();
    this.admission = new Admission(this);
    this.sizes = new SizeGuard(this.channels);
    this.authenticator = /** @type {Authenticator | null} */ (null); // with getToken
    this.listings = /** @type {WeakMap<Store, Listing>} */ (new WeakMap());
    this.userListeners = /** @type {Set<() => void>} */ (new Set()); // follow news about the user, at once
    this.opens = 0;
    this.report = reporter(undefined);
    this.onOpen = () => {}; // precedes the joins of each connection
    this.whileHidden = false; // a Socket of phoenix.js reconnects in a hidden page too
    this.handshakes = new Patience(longestRequest);
    this.silence = new Silence(this);
    this.echo = new Echo(this);
    this.beatDue = Infinity; // the time of the next heartbeat
    this.replyDue = Infinity; // the time by which the handshake must end, or a frame must follow a heartbeat
  }

  /** @returns {boolean} */
  get isOpen() {
    return this.connector.state === "open";
  }

  /** @returns {boolean} whether the timer of the heartbeat is long overdue */
  get hasSlept() {
    return now() > this.beatDue + patience;
  }

  /** @returns {Promise<void>} */
  connect() {
    if (!this.logins.active) this.authenticator?.forget(); // a refresh since the disconnect may have been for the previous user
    this.logins.begin();
    guarded(this.report, () => this.author());
    this.identified();
    return this.connector.start();
  }

  /** @type {(closing?: Closing) => void} */
  disconnect(closing) {
    this.connector.stop();
    this.logins.end();
    this.admission.refusal = this.admission.reported = null;
    this.authenticator?.forget(); // the next connect may be that of another user
    this.wire.hangUp(closing);
  }

  /** @returns {true | Promise<boolean>} */
  prepare() {
    const { admission, authenticator } = this;
    this.replyDue = Infinity;
    admission.askApp();
    if (authenticator) return authenticator.token.prepare();
    admission.credentials = this.wire.credentials();
    admission.obtained(admission.credentials);
    return true;
  }

  /** @returns {void} */
  dial() {
    this.expectOpen();
    this.wire.dial();
  }

  /** @returns {void} */
  redial() {
    guarded(this.report, () => this.wire.redial());
  }

  /** @type {(failures: number) => number} */
  pauseAfter(failures) {
    return guarded(this.report, () => this.wire.timing.reconnectAfterMs(failures)) ?? backoff.reconnectAfterMs(failures);
  }

  /** @returns {void} begins the time of a handshake */
  expectOpen() {
    this.authenticator?.dialed();
    this.admission.greeted = false;
    this.connector.enter("connecting");
    this.replyDue = Infinity;
    this.expectReply(Math.max(this.handshakes.limit(), this.wire.timing.timeout));
  }

  /** @type {(limit: number) => void} drops the connection unless the edge responds within the limit; an earlier limit stays */
  expectReply(limit) {
    this.replyDue = Math.min(this.replyDue, now() + limit);
    const left = Math.max(this.replyDue - now(), 0);
    const interval = this.wire.timing.heartbeatIntervalMs;
    // Heartbeats continue during a long download, or the edge would take the client for idle.
    if (this.isOpen && left > interval) return this.connector.after(interval, () => this.heartbeat(left - interval));
    this.connector.after(left, () => {
      (this.isOpen ? this.silence : this.handshakes).timedOut();
      this.drop({ reason: this.isOpen ? "heartbeat timeout" : "handshake timeout" });
    });
  }

  /** @type {(announce?: () => void) => void} calls announce before the channels join, unless the connection is useless */
  opened(announce) {
    if (this.authenticator?.expiredInHandshake()) return this.drop({ reason: "token expired" });
    this.connector.enter("open");
    this.handshakes.succeeded();
    this.silence.opened();
    this.echo.opened();
    this.planHeartbeat();
    this.sizes.reset();
    this.authenticator?.opened();
    this.opens++;
    this.onOpen();
    announce?.();
    for (const channel of this.channels) channel.opened();
  }

  /** @type {(frame: import("./wire.js").Frame, data: string | ArrayBuffer) => boolean} reports whether the wire may pass a frame on */
  heard(frame, data) {
    if (!this.isOpen) return true;
    this.admission.receive(frame);
    if (!this.isOpen) return false;
    this.connector.failures = 0; // not earlier, because a refused connection opens too
    this.connector.hold.release();
    if (this.replyDue < Infinity) this.planHeartbeat();
    this.silence.heard(frame);
    this.echo.heard(frame, typeof data === "string" ? data.length : data.byteLength);
    return true;
  }

  /** @returns {void} */
  planHeartbeat() {
    const { heartbeatIntervalMs } = this.wire.timing;
    this.replyDue = Infinity;
    this.beatDue = this.wire.polls ? Infinity : now() + heartbeatIntervalMs;
    this.connector.after(heartbeatIntervalMs, () => {
      if (!this.wire.polls) this.heartbeat(this.silence.patience.limit(heartbeatIntervalMs));
    });
  }

  /** @type {(limit: number) => void} */
  heartbeat(limit) {
    this.expectReply(limit);
    this.silence.check = null;
    this.beat();
  }

  /** @returns {string} the ref of the heartbeat */
  beat() {
    const ref = this.wire.makeRef();
    this.echo.sent = Number(ref);
    this.wire.write({ topic: "phoenix", event: "heartbeat", payload: {}, ref, join_ref: null });
    return ref;
  }

  /** @returns {void} A connection to localhost outlasts the network, so only the next heartbeat decides. */
  offline() {
    this.echo.doubt();
  }

  /** @returns {void} */
  probe() {
    if (this.isOpen && this.hasSlept) this.echo.doubt();
    this.authenticator?.wake();
    this.authenticator?.source.patience.hurry();
    if (this.isOpen) this.heartbeat(patience);
    else this.expectReply(patience);
  }

  /** @returns {void} No event may have reported a sleep, during which the connection has died and the user has changed. */
  probeIfSlept() {
    if (this.isOpen && this.hasSlept && !this.echo.inDoubt && !pageIsHidden()) this.probe();
  }

  /** @returns {void} */
  suspend() {
    // The user may log out on another page. If nobody is named, only the old token is sure to be the same user's.
    const { current } = this.logins;
    if (current.known || labelOf(current) !== undefined) this.authenticator?.forget();
    this.authenticator?.doubtLogin();
    this.wire.hangUp();
  }

  /** @type {(closing: Closing) => void} gives up the current connection or attempt, after which the next one is due */
  drop(closing) {
    this.closed(closing);
    this.wire.hangUp(closing);
  }

  /** @type {(closing: Closing) => void} */
  closed({ code, reason = "" }) {
    if (code === closeKicked || code === closeSessionGone) this.authenticator?.forget();
    if (code === closePolicy) this.authenticator?.token.doubt();
    if (code === closeTooLarge) this.sizes.refused();
    if (code === closeRefused) this.refused(parseRefusal(reason));
    if (this.isOpen && brokenCodes.includes(Number(code))) this.silence.broken();
    const isPlanned = code === closeRefused || (code === closeRestart && !this.hasSlept);
    if (this.isOpen && !isPlanned) this.authenticator?.doubtLogin();
    if (this.connector.busy) this.admission.refusal = null;
    this.connector.fail();
    if (code === closeForbidden) this.admission.refused(String(parseRefusal(reason)?.reason ?? "rejected"));
  }

  /** @type {(refusal: { retry_after_ms?: unknown } | null) => void} */
  refused(refusal) {
    this.connector.hold.refused(refusal);
    this.authenticator?.token.trust(); // a new token would not help, and costs the busy backend a request
  }

  /** @type {(store: Store, report: (error: unknown) => void) => Listing} */
  listingOf(store, report) {
    const listing = this.listings.get(store) ?? new Listing(this, store, report);
    this.listings.set(store, listing);
    return listing;
  }

  /** @returns {Login} the login to which a new message belongs */
  author() {
    this.admission.askApp();
    return this.logins.current;
  }

  /** @returns {void} */
  identified() {
    for (const channel of this.channels) channel.identified();
    for (const listener of [...this.userListeners]) listener();
  }
}

/** @type {(reason: string) => { reason?: unknown, retry_after_ms?: unknown } | null} */
function parseRefusal(reason) {
  try {
    return JSON.parse(reason);
  } catch {
    return null; // a proxy has changed the reason, so the usual backoff applies
  }
}
