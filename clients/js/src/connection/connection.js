import { backoff, isUsualPause } from "../base/backoff.js";
import { guarded, usualTimeLimit, reporter } from "../base/callback.js";
import { now } from "../base/clock.js";
import { pageIsHidden } from "../base/device.js";
import { jsonIn } from "../base/request.js";
import { TimeLimit, longestRequest } from "../base/time-limit.js";
import { Identity } from "../login/identity.js";
import { Connector } from "./connector.js";
import { Heartbeats } from "./heartbeats.js";
import { ReadTimeout } from "./read-timeout.js";
import { SizeGuard } from "./size-guard.js";

/** @import { Closing } from "../../phoenix.js" */
/** @import { ChannelState } from "../channel/channel.js" */

// The close codes. Connection.closed acts on them, and the client connects again after each one.
export const closeNormal = 1000;
export const closeSessionGone = 3410; // Long-poll has lost its session, perhaps because a backend has ended it.
const closeKicked = 1001; // A backend has disconnected the user, who may be logged out.
const closePolicy = 1008; // The connection has broken a rule of the edge, and its token may be the cause.
const closeTooLarge = 1009; // A frame of the client was too large.
export const closeRestart = 1012; // The edge moves the client to another edge.
export const closeForbidden = 4403; // The edge refuses the user. The reason is JSON that says why.
const closeRefused = 4429; // The edge is busy. The reason is JSON with the time to wait.

// A time limit of an edge or a proxy can cause these codes, so a large message on a slow network may be to blame.
const brokenCodes = [1002, 1006, 1011, 1013, closeSessionGone];

/**
 * In a move, an edge closes a connection so that the client goes to another edge. If the edge spreads its moves over
 * time itself, it sends this event directly before the close, and the client needs no pause of its own.
 */
export const moveEvent = "skein:move";

/**
 * Connection owns what the channels of a socket share: the wire, the heartbeats and the identity of the user. The wire
 * carries the frames, over a WebSocket or a Socket of phoenix.js. It reports its events to opened, receive and closed.
 * The Connector holds the state, and calls prepare, dial, redial, probe, offline and suspend to keep the connection
 * open.
 *
 * Invariant: a silent edge never holds the client for ever. The Connector's one timer sees to that:
 * - During a handshake, it ends the attempt at replyDue.
 * - While the connection is open and replyDue is Infinity, it sends the next heartbeat.
 * - After a heartbeat, it drops the connection at replyDue, unless any frame arrives first.
 *
 * Long-poll needs no regular heartbeats, because each of its requests has a time limit.
 */
export class Connection {
  /** @param {import("./wire.js").Wire} wire */
  constructor(wire) {
    this.wire = wire;
    this.connector = new Connector(this);
    /**
     * The channels that are not closed. They add and remove themselves.
     * @type {Set<ChannelState>}
     */
    this.channels = new Set();
    /** @readonly */
    this.identity = new Identity(this);
    this.connector.listeners.add((state) => state === "waiting" && this.noteOffline());
    this.sizes = new SizeGuard(this.channels);
    /**
     * These functions are called at once when there is news about the user.
     * @type {Set<() => void>}
     */
    this.userListeners = new Set();
    /** The number of connections that have opened so far. */
    this.opens = 0;
    /** Whether this connection has received moveEvent. */
    this.isMoveAnnounced = false;
    this.report = reporter(undefined);
    /** This function is called before the joins of each connection. */
    this.onOpen = () => {};
    /** Whether a Socket of phoenix.js reconnects in a hidden page too. */
    this.whileHidden = false;

    this.handshakeLimit = new TimeLimit(longestRequest);
    this.readTimeout = new ReadTimeout(this);
    this.heartbeats = new Heartbeats(this);
    /** The time of the next heartbeat. */
    this.heartbeatDue = Infinity;
    /** The time by which the handshake must end, or a frame must follow a heartbeat. Otherwise it is Infinity. */
    this.replyDue = Infinity;
  }

  /** @returns {boolean} */
  get isOpen() {
    return this.connector.state === "open";
  }

  /**
   * Whether the device seems to have slept, because the timer of the heartbeat is long overdue.
   * @returns {boolean}
   */
  get hasSlept() {
    return now() > this.heartbeatDue + usualTimeLimit;
  }

  /**
   * connect follows the application's call. From now on, the Connector keeps the connection open.
   * @returns {Promise<void>}
   */
  connect() {
    this.identity.begin();
    return this.connector.start();
  }

  /**
   * disconnect follows the application's call. The channels stay, and join again after the next connect.
   * @type {(closing?: Closing) => void}
   */
  disconnect(closing) {
    this.connector.stop();
    this.identity.end();
    this.wire.hangUp(closing);

    // This may be a logout, and a hidden screen can reappear before the listeners of the state are called.
    this.notifyUserListeners();
  }

  /**
   * prepare gets a token for the next attempt, if one is needed. The result says whether dial may follow.
   * @returns {true | Promise<boolean>}
   */
  prepare() {
    this.replyDue = Infinity;
    return this.identity.prepare();
  }

  /** @returns {void} */
  dial() {
    this.expectOpen();
    this.wire.dial();
  }

  /**
   * redial asks the wire for the next attempt, at the end of a pause.
   * @returns {void}
   */
  redial() {
    guarded(this.report, () => this.wire.redial());
  }

  /**
   * pauseAfter returns the pause before the next attempt. If the application's function for it throws, the usual pause
   * applies.
   * @type {(failures: number) => number}
   */
  pauseAfter(failures) {
    const pause = guarded(this.report, () => this.wire.timing.reconnectAfterMs(failures));
    return pause ?? backoff.reconnectAfterMs(failures);
  }

  /**
   * expectOpen notes that the wire begins a handshake, and starts its time limit.
   * @returns {void}
   */
  expectOpen() {
    this.identity.dialed();
    this.connector.enter("connecting");
    this.replyDue = Infinity;
    this.expectReply(Math.max(this.handshakeLimit.limit(), this.wire.timing.timeout));
  }

  /**
   * expectReply drops the connection unless the edge responds within the limit. An earlier limit stays.
   * @type {(limit: number) => void}
   */
  expectReply(limit) {
    this.replyDue = Math.min(this.replyDue, now() + limit);
    const left = Math.max(this.replyDue - now(), 0);
    const interval = this.wire.timing.heartbeatIntervalMs;

    // Heartbeats continue during a long download, or the edge would take the client for idle.
    if (this.isOpen && left > interval) {
      return this.connector.after(interval, () => this.checkConnection(left - interval));
    }

    this.connector.after(left, () => {
      // The next connection or handshake gets more time, because the network may just be slow.
      if (this.isOpen) this.readTimeout.timedOut();
      else this.handshakeLimit.timedOut();
      this.drop({ reason: this.isOpen ? "heartbeat timeout" : "handshake timeout" });
    });
  }

  /**
   * opened starts the heartbeats, and lets the channels join. Before the joins it calls announce, with which a wire
   * informs its own listeners. A connection whose token has expired during the handshake is dropped instead.
   * @type {(announce?: () => void) => void}
   */
  opened(announce) {
    if (this.identity.tokenExpiredInHandshake()) return this.drop({ reason: "token expired" });

    this.connector.enter("open");
    this.isMoveAnnounced = false;
    this.handshakeLimit.succeeded();
    this.readTimeout.opened();
    this.heartbeats.opened();
    this.planHeartbeat();
    this.sizes.reset();
    this.identity.opened();
    this.opens++;

    this.onOpen();
    announce?.();
    for (const channel of this.channels) channel.opened();
  }

  /**
   * receive notes a frame, and returns whether the wire may pass it on to a channel.
   * @type {(frame: import("./wire.js").Frame, data: string | ArrayBuffer) => boolean}
   */
  receive(frame, data) {
    if (!this.isOpen) return true;

    this.identity.receive(frame);
    if (!this.isOpen) return false; // the frame has named another user

    // Only a frame shows that the attempt has succeeded, because a refused connection opens too.
    this.connector.failures = 0;
    this.connector.retryAfter.release();

    if (this.replyDue < Infinity) this.planHeartbeat();
    this.readTimeout.receive(frame);
    this.heartbeats.receive(frame, typeof data === "string" ? data.length : data.byteLength);

    if (frame.topic === "phoenix" && frame.event === moveEvent) this.moveAnnounced(frame.payload);
    return this.isOpen;
  }

  /**
   * moveAnnounced ends a WebSocket at once, because its close would take another round trip. Long-poll waits for the
   * end of its session, because the edge still takes the pushes that are on their way.
   * @type {(payload: unknown) => void}
   */
  moveAnnounced(payload) {
    this.isMoveAnnounced = true;
    if (!this.wire.polls) this.drop({ code: closeRestart, reason: String(Object(payload).reason ?? "") });
  }

  /**
   * planHeartbeat ends the wait for a reply, and sets the timer for the next heartbeat.
   * @returns {void}
   */
  planHeartbeat() {
    const { heartbeatIntervalMs } = this.wire.timing;
    this.replyDue = Infinity;
    this.heartbeatDue = this.wire.polls ? Infinity : now() + heartbeatIntervalMs;
    this.connector.after(heartbeatIntervalMs, () => {
      if (!this.wire.polls) this.checkConnection(this.readTimeout.timeLimit.limit(heartbeatIntervalMs));
    });
  }

  /**
   * checkConnection sends a heartbeat, and drops the connection unless a frame arrives within the limit.
   * @type {(limit: number) => void}
   */
  checkConnection(limit) {
    this.expectReply(limit);
    this.readTimeout.cancelCheck();
    this.heartbeats.send();
  }

  /**
   * offline follows the browser's report that it has no network. A connection to localhost outlasts the network, so the
   * connection stays, and the next heartbeat decides.
   * @returns {void}
   */
  offline() {
    this.heartbeats.requireProof();
  }

  /**
   * probe finds out within the usual time limit whether the connection or the handshake still works.
   * @returns {void}
   */
  probe() {
    if (this.isOpen && this.hasSlept) this.heartbeats.requireProof();
    this.identity.hurry();
    if (this.isOpen) this.checkConnection(usualTimeLimit);
    else this.expectReply(usualTimeLimit);
  }

  /**
   * probeIfSlept notices a sleep that no event has reported. The connection may have died meanwhile, and the user may
   * have changed.
   * @returns {void}
   */
  probeIfSlept() {
    if (this.isOpen && this.hasSlept && !this.heartbeats.awaitsProof && !pageIsHidden()) this.probe();
  }

  /**
   * suspend ends the connection of a page that the user has left, and that the back button can restore.
   * @returns {void}
   */
  suspend() {
    this.identity.pageLeft();
    this.wire.hangUp();
  }

  /**
   * drop gives up the current connection or attempt, after which the next one is due.
   * @type {(closing: Closing) => void}
   */
  drop(closing) {
    this.closed(closing);
    this.wire.hangUp(closing);
  }

  /**
   * closed acts on the end of a connection or an attempt, and plans the next one.
   * @type {(closing: Closing) => void}
   */
  closed({ code, reason = "" }) {
    // The reason of a refusal is JSON. If a proxy has changed it, the object is empty, and the usual backoff applies.
    /** @type {{ reason?: unknown, retry_after_ms?: unknown }} */
    const refusal = Object(jsonIn(reason));

    if (code === closeKicked || code === closeSessionGone) this.identity.sessionEnded();
    if (code === closePolicy) this.identity.policyViolated();
    if (code === closeTooLarge) this.sizes.refused();
    if (code === closeRefused) this.refused(refusal);

    if (this.isOpen) {
      if (brokenCodes.includes(Number(code))) this.readTimeout.broken();

      // After a planned close, the token stays. If the device has slept, the edge may have closed long ago, so even a
      // move counts as a lost connection.
      const isPlanned = code === closeRefused || (code === closeRestart && !this.hasSlept);
      if (isPlanned) this.identity.connectionMoved();
      else this.identity.connectionLost();
    }

    if (this.connector.busy) {
      this.identity.attemptEnded();
      this.planNextAttempt();
    }

    // This comes last, because attemptEnded clears the refusal, and the application may react with disconnect.
    if (code === closeForbidden) this.identity.refused(String(refusal.reason ?? "rejected"));
  }

  /**
   * planNextAttempt chooses the pause after the end of a connection or an attempt:
   * - After an announced move, the client skips the pause, unless the application has chosen its own pauses.
   * - If that immediate attempt fails early, the client waits for the rest of the skipped pause.
   * - Anything else is an ordinary failure, with the usual backoff.
   * @returns {void}
   */
  planNextAttempt() {
    const { connector, identity, isOpen } = this;
    const restOfPause = connector.skippedPause.end();

    if (isOpen && this.isMoveAnnounced) {
      const pause = this.pauseAfter(++connector.failures);
      connector.wait(isUsualPause(pause) ? connector.skippedPause.skip(pause) : pause);
    } else if (!isOpen && restOfPause > 0) {
      identity.extraAttemptFailed();
      connector.wait(restOfPause);
    } else {
      connector.fail();
    }
  }

  /**
   * refused handles the refusal of a busy edge, which can name a time to wait.
   * @type {(refusal: { retry_after_ms?: unknown } | null) => void}
   */
  refused(refusal) {
    this.connector.retryAfter.refused(refusal);
    this.identity.edgeIsBusy();
  }

  /**
   * noteOffline shows the stored messages that have only waited for an edge to name the user.
   * @returns {void}
   */
  noteOffline() {
    if (!this.identity.noteOffline()) return;
    for (const { outbox } of this.channels) outbox.announce();
  }

  /**
   * pushToken gives the latest token to all channels, and reports whether none of them has kept its old one.
   * @returns {Promise<boolean>}
   */
  async pushToken() {
    const results = await Promise.all(Array.from(this.channels, ({ renewal }) => renewal.useNewToken()));
    return results.every(Boolean);
  }

  /**
   * identified lets the channels and queries react to news about the user.
   * @returns {void}
   */
  identified() {
    for (const channel of this.channels) channel.identified();
    this.notifyUserListeners();
  }

  /** @returns {void} */
  notifyUserListeners() {
    for (const listener of [...this.userListeners]) guarded(this.report, listener);
  }
}
