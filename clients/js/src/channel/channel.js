import { RetryAfter, refetchDelay } from "../base/backoff.js";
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
 * isMessage reports whether a frame is meant for the application's listeners. The events of the protocol are not, and
 * neither are the events that phoenix.js makes of replies.
 * @type {(frame: Frame) => boolean}
 */
export const isMessage = (frame) => positionOf(frame) !== undefined || !/^(phx|chan_reply)_/.test(frame.event);

/**
 * namesUser recognizes the event with which the edge names the user of a join. A backend can broadcast an event with
 * the same name, but a broadcast has no join_ref.
 * @type {(frame: Frame) => boolean}
 */
export const namesUser = (frame) => frame.event === userEvent && Boolean(frame.join_ref);

/**
 * ChannelState keeps one topic joined. Its wire, which is the adapter to a WebSocket or to a channel of phoenix.js,
 * reports the frames and the results of joins, and ChannelState passes them on in a fixed order to its parts, such as
 * the cursor, the readers and the outbox.
 *
 * The state is wire.status:
 * - "waiting": no join is under way. The next one waits for the application's call, the connection, the end of a pause,
 *   a new token, the store, or the check of the user.
 * - "joining": the join has no reply yet. A rejection or a timeout leads back to "waiting".
 * - "joined": messages flow, until an error of the channel or the connection leads back to "waiting".
 * - "closed": the application has left, or the edge has closed the channel. This state is final.
 *
 * Invariants:
 * - The channel is in connection.channels until it is closed.
 * - The cursor, the readers and the presence list hold only the data of the user in the field login.
 */
export class ChannelState {
  /**
   * @param {import("../connection/connection.js").Connection} connection
   * @param {ChannelWire} wire
   */
  constructor(connection, wire) {
    this.connection = connection;
    this.wire = wire;
    /**
     * The login whose messages the readers have.
     * @type {import("../login/logins.js").Login}
     */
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
    /**
     * This function chooses who receives the errors of a message that keeps failing, or of the whole channel.
     * @type {(message: Partial<import("./message.js").Outgoing>) => (error: unknown) => void}
     */
    this.reporterOf = () => connection.report;

    /** Whether the application has asked for the join. */
    this.wanted = false;
    /** Whether the join waits for the store, or for the first frame of the connection, which names the user. */
    this.deferred = false;
    /** Whether the channel replaces one that the server has closed, and has yet to join. That is called a return. */
    this.isReturning = false;
    /**
     * Whether askToReturn was called during an attempt to join. That attempt may have begun before the user had access
     * again, so its rejection is not final.
     */
    this.owesAttempt = false;
    /** Whether the edge has just rejected a join, for a reason that waiting does not cure. SharedTopic resets it. */
    this.wasRefused = false;
    /** The number of failed joins in a row. */
    this.failures = 0;
    /** The time limit of a join. */
    this.timeLimit = new TimeLimit();
    /** The time before which a busy edge has asked the channel not to join again. */
    this.retryAfter = new RetryAfter();
    /**
     * The timer ends the current join, or the pause before the next one.
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
    /**
     * The response to the latest join that succeeded.
     * @type {JoinReply | null}
     */
    this.response = null;
    /**
     * The ref of the last heartbeat before that join succeeded, or -1 if the join has not resumed from a cursor. The
     * reply to a later heartbeat arrives after all the messages that the edge replays.
     */
    this.replayMark = -1;
    /**
     * The response to a rejected join, or the payload of phx_close.
     * @type {Params | null}
     */
    this.error = null;

    if (!this.ended) connection.channels.add(this);
  }

  /**
   * Whether the channel is closed, and so never joins again.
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
   * Whether the channel still waits for the reply to its join, or to a message that was queued before the join.
   * @returns {boolean}
   */
  get isBehind() {
    return this.isJoined ? this.outbox.backlog.size > 0 : this.wanted && this.error === null;
  }

  /**
   * Whether the edge may still be sending the messages that the channel has missed before its latest join.
   * @returns {boolean}
   */
  get isReplaying() {
    return this.connection.heartbeats.repliedRef <= this.replayMark;
  }

  /**
   * Whether a join has failed, and the next one has yet to begin.
   * @returns {boolean}
   */
  get isPausing() {
    return this.wire.status === "waiting" && this.failures > 0 && this.renewal.freshToken !== "requested";
  }

  /**
   * write sends a frame that belongs to the current join.
   * @type {(event: string, payload: unknown, ref?: string) => void}
   */
  write(event, payload, ref = this.connection.wire.makeRef()) {
    this.connection.wire.write({ topic: this.wire.topic, event, payload, ref, join_ref: this.wire.joinRef });
  }

  /**
   * after replaces the timer. Without a connection it sets none, because the next connection joins at once.
   * @type {(milliseconds: number, action: () => void) => void}
   */
  after(milliseconds, action) {
    clearTimeout(this.timer);
    this.timer = this.connection.isOpen ? setTimeout(action, milliseconds) : undefined;
  }

  /**
   * join asks the wire to join. If the application's function for the parameters throws, the error is reported, and the
   * join times out and is retried.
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
   * beginJoin is called by the wire before each join. It ends what belongs to the previous join, and returns whether
   * the wire may write the new one now. If not, the event that ends the wait calls joinNow.
   * @returns {boolean}
   */
  beginJoin() {
    const { connection, store } = this;
    clearTimeout(this.timer);
    this.wanted = true;
    this.outbox.interrupt();

    // If the token may be another user's, the join waits for the first frame of the connection.
    connection.identity.pinToken();
    const mayJoin = connection.identity.mayJoin();

    // The stored cursor belongs to a user, so it is restored only after the check of the user.
    this.deferred = !mayJoin || (store !== null && !store.restoreCursor());
    if (this.deferred) return false;

    void this.renewal.releaseJoin();
    return this.renewal.freshToken === "not needed";
  }

  /**
   * joinParams returns the token and the cursor, which the wire adds to the application's parameters.
   * @returns {object}
   */
  joinParams() {
    return { ...this.renewal.params(), ...this.cursor?.params() };
  }

  /**
   * joined handles the reply to a successful join.
   * @type {(reply: JoinReply | null) => void}
   */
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

    // The reply has no field _skein if the topic has no history.
    const continued = cursor?.joined(reply?._skein ?? {}) ?? null;
    this.replayMark = continued === null ? -1 : this.connection.heartbeats.sentRef;
    const delay = refetchDelay(reply?._skein);
    for (const reader of [...this.readers]) reader.place(continued, cursor?.position ?? null, delay);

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
   * pause counts a failed join, and plans the next one.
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
    if (this.connection.isOpen) this.outbox.interrupt(); // without a reason, no message counts as failed
    if (status === "joined" || status === "joining") this.wire.abandon(reason);
  }

  /**
   * receive passes a frame to the parts of the channel. It returns whether the wire may also give the frame to the
   * listeners of phoenix.js.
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
   * userNamed notes the user of a join. The edge names that user only if it differs from the socket's.
   * @type {(user: string) => void}
   */
  userNamed(user) {
    const earlier = this.user;
    this.user = user;
    this.connection.identity.channelUserNamed(user, earlier);
  }

  /**
   * replied handles the reply to a push or to the join. The wire reports a successful join through joined.
   * @type {(reply: Reply, ref: string | null) => void}
   */
  replied(reply, ref) {
    if (ref !== this.wire.joinRef) {
      this.renewal.replied(reply, ref);
      this.outbox.replied(reply, ref);
    } else if (reply.status !== "ok") {
      this.joinRejected(reply.response ?? {});
    }

    // A connection keeps its user, so the token of another user needs a new connection.
    const reason = reply.status === "error" && reply.response?.reason;
    if (reason === anotherUser || reason === "token of another user") {
      this.connection.identity.reconnectIfTokenDiffers();
    }
  }

  /**
   * joinRejected keeps the edge's reason, and decides whether the rejection is a refusal of the user.
   * @type {(response: Params) => void}
   */
  joinRejected(response) {
    const { inherits } = this.renewal;
    this.error = response;
    this.retryAfter.refused(response);
    this.renewal.joinRejected(response.reason);

    // A rejection is no refusal if the next join can still succeed: because it omits the token and inherits the
    // connection's user, or because the problem is temporary.
    const triesWithoutToken = this.renewal.inherits && !inherits;
    this.wasRefused = !triesWithoutToken && !isTemporary(response.reason) && response.retry_after_ms === undefined;
  }

  /**
   * failed handles phx_error. The wires also use that event for a lost connection, and for a join that was given up.
   * @type {(reason: unknown) => void}
   */
  failed(reason) {
    const { connector, isOpen } = this.connection;
    this.error = null;

    // The application's own disconnect gives no reason, because it does not count as a failure of a message.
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

  /**
   * forgetUser drops the previous user's data. If the user may be the same after all, the position stays, so that the
   * missed messages still arrive, and the readers load their state again as well.
   * @returns {void}
   */
  forgetUser() {
    const { identity } = this.connection;
    const certain = identity.isCertainlyOther(this.login);

    this.cursor?.forget({ position: certain });
    this.login = identity.current;
    this.user = this.response = null;
    this.presence?.clear();
    for (const reader of this.readers) {
      if (certain) reader.forget();
      else reader.loadAtNextJoin();
    }

    // A join that waits in a buffer of phoenix.js still has the old cursor.
    if (this.cursor) this.abandon("user changed");
    this.onChange();
  }

  /**
   * closed ends the channel for good. The payload is that of phx_close. Further calls have no effect.
   * @type {(payload: unknown) => void}
   */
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
