import { backoff, isUsualPause } from "../base/backoff.js";
import { guarded, usualTimeLimit, reporter } from "../base/callback.js";
import { now } from "../base/clock.js";
import { pageIsHidden } from "../base/device.js";
import { TimeLimit, longestRequest } from "../base/time-limit.js";
import { Identity } from "../login/identity.js";
import { Connector } from "./connector.js";
import { Heartbeats } from "./heartbeats.js";
import { ReadTimeout } from "./read-timeout.js";
import { SizeGuard } from "./size-guard.js";

/** @import { Closing } from "../../phoenix.js" */
/** @import { ChannelState } from "../channel/channel.js" */

export const closeNormal = 1000;
export const closeSessionGone = 3410; // long-poll, which does not say whether a backend has ended the session
const closeKicked = 1001;
const closePolicy = 1008;
const closeTooLarge = 1009;
export const closeRestart = 1012; // the edge moves the client
export const closeForbidden = 4403; // the reason is JSON that says why
const closeRefused = 4429; // the reason is JSON with the time to wait
const brokenCodes = [1002, 1006, 1011, 1013, closeSessionGone]; // a time limit of the edge can cause these

/** The edge sends this event directly before the close of a move that it has paced. */
export const moveEvent = "skein:move";

/**
 * Connection owns what the channels of a socket share: the wire, the heartbeats and the identity. Its Connector keeps
 * it open.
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
     * They are called at once when there is news about the user.
     * @type {Set<() => void>}
     */
    this.userListeners = new Set();
    this.opens = 0;
    /** Whether the edge has announced that it ends this connection in a paced move. */
    this.isMoveAnnounced = false;
    this.report = reporter(undefined);
    /** It is called before the joins of each connection. */
    this.onOpen = () => {};
    /** Whether a Socket of phoenix.js reconnects in a hidden page too. */
    this.whileHidden = false;
    this.handshakeLimit = new TimeLimit(longestRequest);
    this.readTimeout = new ReadTimeout(this);
    this.heartbeats = new Heartbeats(this);
    /** The time of the next heartbeat. */
    this.heartbeatDue = Infinity;
    /** The time by which the handshake must end, or a frame must follow a heartbeat. */
    this.replyDue = Infinity;
  }

  /** @returns {boolean} */
  get isOpen() {
    return this.connector.state === "open";
  }

  /**
   * Whether the timer of the heartbeat is long overdue.
   * @returns {boolean}
   */
  get hasSlept() {
    return now() > this.heartbeatDue + usualTimeLimit;
  }

  /** @returns {Promise<void>} */
  connect() {
    this.identity.begin();
    return this.connector.start();
  }

  /** @type {(closing?: Closing) => void} */
  disconnect(closing) {
    this.connector.stop();
    this.identity.end();
    this.wire.hangUp(closing);
  }

  /** @returns {true | Promise<boolean>} */
  prepare() {
    this.replyDue = Infinity;
    return this.identity.prepare();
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
    const pause = guarded(this.report, () => this.wire.timing.reconnectAfterMs(failures));
    return pause ?? backoff.reconnectAfterMs(failures);
  }

  /**
   * expectOpen starts the time limit of a handshake.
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
   * opened starts the heartbeats, calls announce, and lets the channels join. It drops a connection whose token has
   * just expired.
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
   * receive notes a frame, and reports whether the wire may pass it on to a channel.
   * @type {(frame: import("./wire.js").Frame, data: string | ArrayBuffer) => boolean}
   */
  receive(frame, data) {
    if (!this.isOpen) return true;
    this.identity.receive(frame);
    if (!this.isOpen) return false;
    this.connector.failures = 0; // not earlier, because a refused connection opens too
    this.connector.retryAfter.release();
    if (this.replyDue < Infinity) this.planHeartbeat();
    this.readTimeout.receive(frame);
    this.heartbeats.receive(frame, typeof data === "string" ? data.length : data.byteLength);
    if (frame.topic === "phoenix" && frame.event === moveEvent) this.moveAnnounced(frame.payload);
    return this.isOpen;
  }

  /**
   * A WebSocket reports its close only after another round trip, so the client does not wait for that. Long-poll does,
   * because the edge still takes the pushes that are on their way.
   * @type {(payload: unknown) => void}
   */
  moveAnnounced(payload) {
    this.isMoveAnnounced = true;
    if (!this.wire.polls) this.drop({ code: closeRestart, reason: String(Object(payload).reason ?? "") });
  }

  /** @returns {void} */
  planHeartbeat() {
    const { heartbeatIntervalMs } = this.wire.timing;
    this.replyDue = Infinity;
    this.heartbeatDue = this.wire.polls ? Infinity : now() + heartbeatIntervalMs;
    this.connector.after(heartbeatIntervalMs, () => {
      if (!this.wire.polls) this.checkConnection(this.readTimeout.timeLimit.limit(heartbeatIntervalMs));
    });
  }

  /** @type {(limit: number) => void} */
  checkConnection(limit) {
    this.expectReply(limit);
    this.readTimeout.cancelCheck();
    this.sendHeartbeat();
  }

  /**
   * sendHeartbeat returns the ref of the heartbeat.
   * @returns {string}
   */
  sendHeartbeat() {
    const ref = this.wire.makeRef();
    this.heartbeats.sent(ref);
    this.wire.write({ topic: "phoenix", event: "heartbeat", payload: {}, ref, join_ref: null });
    return ref;
  }

  /**
   * A connection to localhost outlasts the network, so only the next heartbeat decides.
   * @returns {void}
   */
  offline() {
    this.heartbeats.requireProof();
  }

  /** @returns {void} */
  probe() {
    if (this.isOpen && this.hasSlept) this.heartbeats.requireProof();
    this.identity.hurry();
    if (this.isOpen) this.checkConnection(usualTimeLimit);
    else this.expectReply(usualTimeLimit);
  }

  /**
   * probeIfSlept notices a sleep that no event has reported. The connection may have died in it, and the user may have
   * changed.
   * @returns {void}
   */
  probeIfSlept() {
    const isSleepUnnoticed = this.isOpen && this.hasSlept && !this.heartbeats.awaitsProof;
    if (isSleepUnnoticed && !pageIsHidden()) this.probe();
  }

  /** @returns {void} */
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

  /** @type {(closing: Closing) => void} */
  closed({ code, reason = "" }) {
    const { connector, identity } = this;
    if (code === closeKicked || code === closeSessionGone) this.identity.sessionEnded();
    if (code === closePolicy) this.identity.policyViolated();
    if (code === closeTooLarge) this.sizes.refused();
    if (code === closeRefused) this.refused(parseRefusal(reason));

    if (this.isOpen) {
      if (brokenCodes.includes(Number(code))) this.readTimeout.broken();

      // After a planned close, the token stays. A move that arrives after a sleep can be old, so it counts as a loss.
      const isPlanned = code === closeRefused || (code === closeRestart && !this.hasSlept);
      if (isPlanned) identity.connectionMoved();
      else identity.connectionLost();
    }

    if (connector.busy) {
      identity.attemptEnded();
      this.planNextAttempt();
    }

    // This comes last, because attemptEnded clears the refusal, and the application may react with disconnect.
    if (code === closeForbidden) identity.refused(String(parseRefusal(reason)?.reason ?? "rejected"));
  }

  /** @returns {void} */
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

  /** @type {(refusal: { retry_after_ms?: unknown } | null) => void} */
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
   * pushToken gives the latest token to all channels, and waits for their replies.
   * @returns {Promise<unknown>}
   */
  pushToken() {
    return Promise.all(Array.from(this.channels, ({ renewal }) => renewal.useNewToken()));
  }

  /**
   * identified lets the channels and queries react to news about the user.
   * @returns {void}
   */
  identified() {
    for (const channel of this.channels) channel.identified();
    for (const listener of [...this.userListeners]) guarded(this.report, listener);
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
