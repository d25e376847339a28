import { RetryAfter } from "../base/backoff.js";
import { guarded } from "../base/callback.js";
import { TimeLimit, stalledError } from "../base/time-limit.js";
import { anotherUser } from "../login/admission.js";
import { userEvent } from "../login/identity.js";
import { positionOf } from "./cursor.js";
import { Outbox, isTemporary } from "./outbox.js";
import { TokenRenewal } from "./token-renewal.js";

/** @import { JoinReply, Params, Reply } from "../../phoenix.js" */
/** @import { ChannelWire, Frame } from "../connection/wire.js" */
/** @import { Reader } from "./reader.js" */

/**
 * isMessage is false for the events of the protocol, and for those that phoenix.js makes of replies.
 * @type {(frame: Frame) => boolean}
 */
export const isMessage = (frame) => positionOf(frame) !== undefined || !/^(phx|chan_reply)_/.test(frame.event);

/**
 * namesUser recognizes the edge's own event. A broadcast with the same name has no join_ref.
 * @type {(frame: Frame) => boolean}
 */
export const namesUser = (frame) => frame.event === userEvent && Boolean(frame.join_ref);

/**
 * ChannelState owns all that the package knows about a channel. The order in which its parts learn of an event is
 * decided here.
 */
export class ChannelState {
  /**
   * @param {import("../connection/connection.js").Connection} connection
   * @param {ChannelWire} wire
   */
  constructor(connection, wire) {
    this.connection = connection;
    this.wire = wire;
    /** @type {import("../login/logins.js").Login} */
    /** The login whose messages the readers have. */
    this.login = connection.identity.loginOfNewChannel;
    /**
     * The user of the channel, if the edge has named another one than the socket's.
     * @type {string | null}
     */
    this.user = null;
    this.outbox = new Outbox(this);
    this.renewal = new TokenRenewal(this);
    /**
     * The parts of the application that receive the messages.
     * @type {Set<Reader>}
     */
    this.readers = new Set();
    /**
     * The position in the topic's history. It is null unless the channel resumes.
     * @type {import("./cursor.js").Cursor | null}
     */
    this.cursor = null;
    /**
     * The store of the unsent messages and the cursor, if the application has passed one.
     * @type {import("./persistence.js").Persistence | null}
     */
    this.store = null;
    /**
     * The presence list. Only the channels of a SkeinClient have one.
     * @type {import("./presence.js").PresenceList | null}
     */
    this.presence = null;
    /** This function is called when the status, the presence list or the outbox may have changed. */
    this.onChange = () => {};
    /** @type {(message: import("./message.js").Outgoing) => (error: unknown) => void} */
    this.reporterOf = () => connection.report;

    /** Whether the application has asked for the join. */
    this.wanted = false;
    /** Whether the join waits for the store, or for the first frame. */
    this.deferred = false;
    /** Whether the channel replaces one that the server has closed, and has yet to join. */
    this.isReturning = false;
    /** Whether the application has asked for the return during an attempt, which may have begun too early. */
    this.owesAttempt = false;
    /** Whether the edge has just rejected a join, for a reason that waiting does not cure. Its topic resets this. */
    this.wasRefused = false;
    /** The number of failed joins in a row. */
    this.failures = 0;
    /** The time limit of a join. */
    this.timeLimit = new TimeLimit();
    this.retryAfter = new RetryAfter();
    /**
     * It ends the current join, or the pause before the next one.
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
    /**
     * The response to the latest join that succeeded.
     * @type {JoinReply | null}
     */
    this.response = null;
    /** The ref of the last heartbeat before that join. The reply to a later one follows all missed messages. */
    this.replayMark = -1;
    /**
     * The response to a rejected join, or the payload of phx_close.
     * @type {Params | null}
     */
    this.error = null;

    if (!this.ended) connection.channels.add(this);
  }

  /**
   * Whether the channel never joins again.
   * @returns {boolean}
   */
  get ended() {
    return this.wire.status === "closed";
  }

  /** @returns {boolean} */
  get isJoined() {
    return this.wire.status === "joined" && this.connection.isOpen;
  }

  /**
   * Whether the join has no reply yet, or a message that has waited for the join has none.
   * @returns {boolean}
   */
  get isBehind() {
    return this.isJoined ? this.outbox.backlog.size > 0 : this.wanted && this.error === null;
  }

  /**
   * Whether a join has failed, and the next one has yet to begin.
   * @returns {boolean}
   */
  get isPausing() {
    return this.wire.status === "waiting" && this.failures > 0 && this.renewal.freshToken !== "requested";
  }

  /** @type {(event: string, payload: unknown, ref?: string) => void} */
  write(event, payload, ref = this.connection.wire.makeRef()) {
    this.connection.wire.write({ topic: this.wire.topic, event, payload, ref, join_ref: this.wire.joinRef });
  }

  /**
   * after replaces the timer.
   * @type {(milliseconds: number, action: () => void) => void}
   */
  after(milliseconds, action) {
    clearTimeout(this.timer);
    this.timer = this.connection.isOpen ? setTimeout(action, milliseconds) : undefined;
  }

  /**
   * If the function for the parameters throws, the join times out and is repeated.
   * @returns {void}
   */
  join() {
    guarded(this.connection.report, () => this.wire.join());
    this.onChange();
  }

  /**
   * joinNow skips the rest of the pause after a failed join.
   * @returns {void}
   */
  joinNow() {
    if (this.wanted && this.wire.status === "waiting" && this.connection.isOpen) this.join();
  }

  /**
   * askToReturn lets a returning channel join with a new token, and without a pause. The old token can still have
   * the rights that the user has lost, or lack those that the user has regained.
   * @returns {void}
   */
  askToReturn() {
    const edgeIsBusy = this.error?.retry_after_ms !== undefined;
    if (!this.isReturning || edgeIsBusy) return;

    this.owesAttempt = this.wire.status === "joining" || this.renewal.freshToken === "requested";
    if (this.owesAttempt) return;

    this.renewal.holdJoin();
    this.joinNow();
  }

  /**
   * beginJoin reports whether the wire may write the join now.
   * @returns {boolean}
   */
  beginJoin() {
    clearTimeout(this.timer);
    this.wanted = true;
    this.outbox.interrupt();

    // The stored cursor belongs to a user, so it is restored only after the check of the user.
    const isUserAllowed = this.connection.identity.mayJoin();
    this.deferred = !isUserAllowed || (this.store !== null && !this.store.restoreCursor());
    if (this.deferred) return false;

    void this.renewal.releaseJoin();
    return this.renewal.freshToken === "not needed";
  }

  /** @returns {object} */
  joinParams() {
    return { ...this.renewal.params(), ...this.cursor?.params() };
  }

  /** @type {(reply: JoinReply | null) => void} */
  joined(reply) {
    const { cursor } = this;
    clearTimeout(this.timer);
    this.login = this.connection.identity.current;
    this.failures = 0;
    this.response = reply;
    this.error = null;
    this.isReturning = this.owesAttempt = false;
    this.retryAfter.release();
    this.timeLimit.succeeded();
    this.renewal.joined();
    this.presence?.expectState();
    const continued = cursor?.joined(reply?._skein ?? {}) ?? null; // absent if the topic has no history
    this.replayMark = continued === null ? -1 : this.connection.heartbeats.sentRef;
    for (const reader of [...this.readers]) reader.place(continued, cursor?.position ?? null);
    this.outbox.joined();
  }

  /**
   * joinTimedOut extends the time limit. It sets no error, because applications take that for a rejection.
   * @returns {void}
   */
  joinTimedOut() {
    const { connection, timeLimit, wire } = this;
    if (!connection.isOpen) return;

    const isWorthReporting = timeLimit.timedOut();
    if (isWorthReporting) connection.report(stalledError(`joins of "${wire.topic}" time out`));
  }

  /**
   * pause plans the next join.
   * @returns {void}
   */
  pause() {
    const pause = this.connection.wire.timing.rejoinAfterMs(++this.failures);
    this.after(this.retryAfter.extend(pause), () => this.joinNow());
  }

  /**
   * abandon gives up the current join if there is one, after which the next one is due.
   * @type {(reason: string) => void}
   */
  abandon(reason) {
    const { status } = this.wire;
    if (this.connection.isOpen) this.outbox.interrupt(); // this is no failure of a message
    if (status === "joined" || status === "joining") this.wire.abandon(reason);
  }

  /**
   * receive reports whether the application may get the frame.
   * @type {(frame: Frame) => boolean}
   */
  receive(frame) {
    const { event, payload, ref } = frame;
    if (namesUser(frame)) {
      this.userNamed(String(Object(payload).user));
      return false;
    }

    const isInOrder = this.cursor?.receive(frame) ?? true;
    if (!isInOrder) return false;

    if (event === "phx_reply") this.replied(Object(payload), ref);
    if (event === "phx_error") this.failed(Object(payload).reason);
    if (event === "skein:token_expired") this.renewal.expired();
    if (!isMessage(frame)) return true;
    this.presence?.receive(event, payload);
    for (const reader of this.readers) reader.receive({ event, payload, position: positionOf(frame) });
    return true;
  }

  /**
   * userNamed notes the user of a join, which is not that of the socket.
   * @type {(user: string) => void}
   */
  userNamed(user) {
    const earlier = this.user;
    this.user = user;
    this.connection.identity.channelUserNamed(user, earlier);
  }

  /** @type {(reply: Reply, ref: string | null) => void} */
  replied(reply, ref) {
    if (ref !== this.wire.joinRef) {
      this.renewal.replied(reply, ref);
      this.outbox.replied(reply, ref);
    } else if (reply.status !== "ok") {
      this.joinRejected(reply.response ?? {});
    }
    const reason = reply.status === "error" && reply.response?.reason;
    if (reason === anotherUser || reason === "token of another user") {
      this.connection.identity.reconnectIfTokenDiffers();
    }
  }

  /** @type {(response: Params) => void} */
  joinRejected(response) {
    const { inherits } = this.renewal;
    this.error = response;
    this.retryAfter.refused(response);
    this.renewal.joinRejected(response.reason);

    const triesWithoutToken = this.renewal.inherits && !inherits;
    this.wasRefused = !triesWithoutToken && !isTemporary(response.reason) && response.retry_after_ms === undefined;
  }

  /** @type {(reason: unknown) => void} */
  failed(reason) {
    const { connector, isOpen } = this.connection;
    this.error = null;
    if (isOpen) this.outbox.interrupt(typeof reason === "string" ? reason : "channel failed");
    else this.outbox.interrupt(connector.state === "closed" ? undefined : "connection lost");
    this.renewal.channelFailed(reason);
  }

  /**
   * opened joins on a new connection, without waiting for the pause.
   * @returns {void}
   */
  opened() {
    this.failures = 0;
    this.renewal.opened();
    this.joinNow();
  }

  /**
   * restored continues with the messages and the cursor that the store has read.
   * @returns {void}
   */
  restored() {
    this.identified();
    this.onChange();
  }

  /**
   * identified drops what belongs to another user, and continues what has waited for the user to be known.
   * @returns {void}
   */
  identified() {
    if (this.connection.identity.mustForget(this.login)) this.forgetUser();
    this.outbox.identified();
    this.store?.identified();
    for (const reader of this.readers) {
      if (reader.waiting.length > 0) reader.proceed();
    }
    if (this.deferred) this.joinNow();
  }

  /** @returns {void} */
  forgetUser() {
    const { identity } = this.connection;
    // If it may be the same user after all, the position stays, so that the missed messages still arrive.
    const certain = identity.isCertainlyOther(this.login);
    this.cursor?.forget({ position: certain });
    this.login = identity.current;
    this.user = this.response = null;
    this.presence?.clear();
    for (const reader of this.readers) {
      if (certain) reader.forget();
      else reader.loadAtNextJoin();
    }
    if (this.cursor) this.abandon("user changed"); // a join in a buffer of phoenix.js has the old cursor
    this.onChange();
  }

  /** @type {(payload: unknown) => void} */
  closed(payload) {
    const wasOpen = this.connection.channels.delete(this);
    if (!wasOpen) return;

    clearTimeout(this.timer);
    this.error = { ...(typeof payload === "object" ? payload : null) };
    this.renewal.cancel();
    this.presence?.clear();
    for (const reader of this.readers) reader.finish();
    this.outbox.clear("channel closed");
    this.store?.channelClosed();
  }
}
