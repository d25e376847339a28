import { anotherUser, userEvent } from "../login/identity.js";
import { Hold } from "../base/backoff.js";
import { guarded } from "../base/callback.js";
import { positionOf } from "./cursor.js";
import { labelOf } from "../login/hints.js";
import { isBlank } from "../login/logins.js";
import { Outbox } from "./outbox.js";
import { Patience, stalledError } from "../base/time-limit.js";
import { Renewal } from "./token-renewal.js";

/** @import { JoinReply, Params, Reply } from "../../phoenix.js" */
/** @import { Reader } from "./reader.js" */
/** @import { ChannelWire, Frame } from "../connection/wire.js" */

/** @type {(frame: Frame) => boolean} is false for the events of the protocol, and for those that phoenix.js makes of replies */
export const isMessage = (frame) => positionOf(frame) !== undefined || !/^(phx|chan_reply)_/.test(frame.event);

/** @type {(frame: Frame) => boolean} A broadcast with the same event has no join_ref. */
export const namesUser = (frame) => frame.event === userEvent && Boolean(frame.join_ref);

/** ChannelState owns all that the package knows about a channel. The order in which its parts learn of an event is decided here. */
export class ChannelState {
  /**
   * @param {import("../connection/connection.js").Connection} connection
   * @param {ChannelWire} wire
   */
  constructor(connection, wire) {
    const { logins } = connection;
    this.connection = connection;
    this.wire = wire;
    /** @type {import("../login/logins.js").Login} */
    this.login = logins.over ? {} : logins.current; // whose messages the readers have
    this.user = /** @type {string | null} */ (null); // if the edge has named another one than the socket's
    this.outbox = new Outbox(this);
    this.renewal = new Renewal(this);
    this.readers = /** @type {Set<Reader>} */ (new Set());
    this.cursor = /** @type {import("./cursor.js").Cursor | null} */ (null); // if the channel resumes
    this.store = /** @type {import("../store/store.js").ChannelStore | null} */ (null);
    this.presence = /** @type {import("./presence.js").PresenceList | null} */ (null);
    this.onChange = () => {}; // follows whatever may have changed the status, the presence list or the queue
    /** @type {(message: import("./message.js").Outgoing) => (error: unknown) => void} */
    this.reporterOf = () => connection.report;

    this.wanted = false; // the application has asked for the join
    this.deferred = false; // the join waits for the store, or for the first frame
    this.failures = 0; // of joins, in a row
    this.patience = new Patience(); // with joins
    this.hold = new Hold();
    this.timer = /** @type {ReturnType<typeof setTimeout> | undefined} */ (undefined); // of the current join, or before the next
    this.response = /** @type {JoinReply | null} */ (null); // to the latest join that succeeded
    this.replayMark = -1; // the reply to a later heartbeat follows the missed messages of that join; see Echo
    this.error = /** @type {Params | null} */ (null); // the response to a rejected join, or the payload of phx_close

    if (!this.ended) connection.channels.add(this);
  }

  /** @returns {boolean} whether the channel never joins again */
  get ended() {
    return this.wire.status === "closed";
  }

  /** @returns {boolean} */
  get isJoined() {
    return this.wire.status === "joined" && this.connection.isOpen;
  }

  /** @returns {boolean} whether the join has no reply yet, or a message that has waited for the join */
  get isBehind() {
    return this.isJoined ? this.outbox.backlog.size > 0 : this.wanted && this.error === null;
  }

  /** @type {(event: string, payload: unknown, ref?: string) => void} */
  write(event, payload, ref = this.connection.wire.makeRef()) {
    this.connection.wire.write({ topic: this.wire.topic, event, payload, ref, join_ref: this.wire.joinRef });
  }

  /** @type {(milliseconds: number, action: () => void) => void} replaces the timer */
  after(milliseconds, action) {
    clearTimeout(this.timer);
    this.timer = this.connection.isOpen ? setTimeout(action, milliseconds) : undefined;
  }

  /** @returns {void} If the function for the parameters throws, the join times out and is repeated. */
  join() {
    guarded(this.connection.report, () => this.wire.join());
    this.onChange();
  }

  /** @returns {void} skips the rest of the pause after a failed join */
  joinNow() {
    if (this.wanted && this.wire.status === "waiting" && this.connection.isOpen) this.join();
  }

  /** @returns {boolean} whether the wire may write the join now */
  beginJoin() {
    clearTimeout(this.timer);
    this.wanted = true;
    this.outbox.interrupt();
    this.deferred = !this.connection.admission.mayJoin() || (this.store !== null && !this.store.restoreCursor());
    return !this.deferred;
  }

  /** @returns {object} */
  joinParams() {
    return { ...this.renewal.params(), ...this.cursor?.params() };
  }

  /** @type {(reply: JoinReply | null) => void} */
  joined(reply) {
    const { cursor } = this;
    clearTimeout(this.timer);
    this.login = this.connection.logins.current;
    [this.failures, this.response, this.error] = [0, reply, null];
    this.hold.release();
    this.patience.succeeded();
    this.renewal.joined();
    this.presence?.expectState();
    const continued = cursor?.joined(reply?._skein ?? {}) ?? null; // absent if the topic has no history
    this.replayMark = continued === null ? -1 : this.connection.echo.sent;
    for (const reader of [...this.readers]) reader.place(continued, cursor?.position ?? null);
    this.outbox.joined();
  }

  /** @returns {void} sets no error, because applications take that for a rejection */
  joinTimedOut() {
    const { connection, patience, wire } = this;
    if (connection.isOpen && patience.timedOut()) connection.report(stalledError(`joins of "${wire.topic}" time out`));
  }

  /** @returns {void} plans the next join */
  pause() {
    this.after(this.hold.extend(this.connection.wire.timing.rejoinAfterMs(++this.failures)), () => this.joinNow());
  }

  /** @type {(reason: string) => void} gives up the current join if there is one, after which the next one is due */
  abandon(reason) {
    const { status } = this.wire;
    if (this.connection.isOpen) this.outbox.interrupt(); // this is no failure of a message
    if (status === "joined" || status === "joining") this.wire.abandon(reason);
  }

  /** @type {(frame: Frame) => boolean} reports whether the application may get the frame */
  receive(frame) {
    const { event, payload, ref } = frame;
    if (namesUser(frame)) this.connection.admission.channelNamed(this, String(Object(payload).user));
    if (namesUser(frame) || this.cursor?.accepts(frame) === false) return false;
    if (event === "phx_reply") this.replied(Object(payload), ref);
    if (event === "phx_error") this.failed(Object(payload).reason);
    if (event === "skein:token_expired") this.renewal.expired();
    if (!isMessage(frame)) return true;
    this.presence?.receive(event, payload);
    for (const reader of this.readers) reader.receive({ event, payload, position: positionOf(frame) });
    return true;
  }

  /** @type {(reply: Reply, ref: string | null) => void} */
  replied(reply, ref) {
    if (ref !== this.wire.joinRef) {
      this.renewal.replied(reply, ref);
      this.outbox.replied(reply, ref);
    } else if (reply.status !== "ok") {
      this.error = reply.response ?? {};
      this.hold.refused(reply.response);
      this.renewal.joinRejected(reply.response?.reason);
    }
    const reason = reply.status === "error" && reply.response?.reason;
    if (reason === anotherUser || reason === "token of another user") this.connection.admission.doubtToken();
  }

  /** @type {(reason: unknown) => void} */
  failed(reason) {
    const { connector, isOpen } = this.connection;
    this.error = null;
    if (isOpen) this.outbox.interrupt(typeof reason === "string" ? reason : "channel failed");
    else this.outbox.interrupt(connector.state === "closed" ? undefined : "connection lost");
    this.renewal.channelFailed(reason);
  }

  /** @returns {void} follows the opening of a connection */
  opened() {
    this.failures = 0;
    if (this.renewal.joinLacksToken()) this.abandon("token missing");
    this.joinNow();
  }

  /** @returns {void} follows the store's reading of an earlier page */
  restored() {
    this.identified();
    this.onChange();
  }

  /** @returns {void} follows news about the user of the connection */
  identified() {
    const { logins } = this.connection;
    if (!isBlank(this.login) && logins.compare(this.login) === "other") this.forgetUser();
    this.outbox.identified();
    this.store?.identified();
    for (const reader of this.readers) if (reader.waiting.length > 0) reader.proceed();
    if (this.deferred) this.joinNow();
  }

  /** @returns {void} */
  forgetUser() {
    const { current } = this.connection.logins;
    // Credentials without a name also differ for the same user, who must not lose the missed messages.
    const certain = this.login.replaced || [this.login, current].some((login) => login.known || labelOf(login) !== undefined);
    this.cursor?.forget({ position: certain });
    [this.login, this.user, this.response] = [current, null, null];
    this.presence?.clear();
    for (const reader of this.readers) {
      if (certain) reader.forget();
      else reader.doubted = true;
    }
    if (this.cursor) this.abandon("user changed"); // a join in a buffer of phoenix.js has the old cursor
    this.onChange();
  }

  /** @type {(payload: unknown) => void} */
  closed(payload) {
    if (!this.connection.channels.delete(this)) return;
    clearTimeout(this.timer);
    this.error = { ...(typeof payload === "object" ? payload : null) };
    this.renewal.cancel();
    this.presence?.clear();
    for (const reader of this.readers) reader.finish();
    this.outbox.clear("channel closed");
    this.store?.tabs.close();
  }
}
