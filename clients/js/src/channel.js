import { Hold } from "./backoff.js";
import { Outbox } from "./outbox.js";
import { Renewal } from "./renewal.js";
import { SocketState } from "./socket.js";

/** @import { Channel, JoinReply, Reply } from "../phoenix.js" */
/** @import { Cursor } from "./cursor.js" */
/** @import { ChannelStore } from "./store.js" */

/** @type {WeakMap<Channel, ChannelState>} */
const channelStates = new WeakMap();

/**
 * ChannelState owns all that the package knows about a channel. No other code hooks into a Channel
 * of phoenix.js, so the order in which the parts learn of an event is decided here.
 */
export class ChannelState {
  /** @type {(channel: Channel) => ChannelState} */
  static of(channel) {
    return channelStates.get(channel) ?? new ChannelState(channel);
  }

  /** @param {Channel} channel */
  constructor(channel) {
    this.channel = channel;
    this.socket = SocketState.of(channel.socket);
    this.login = this.socket.logins.current; // of the latest join
    this.hold = new Hold(channel.rejoinTimer);
    this.outbox = new Outbox(this);
    this.renewal = new Renewal(this);
    this.cursor = /** @type {Cursor | null} */ (null); // with resume
    this.store = /** @type {ChannelStore | null} */ (null); // with persist
    this.deferred = false; // the first join waits for the store
    this.wasClosed = false; // phoenix.js also calls a channel closed that has yet to join

    channelStates.set(channel, this);
    if (!this.ended) this.socket.channels.add(this);
    this.hook();
  }

  /** @returns {boolean} whether the channel never joins again */
  get ended() {
    const { channel } = this;
    return this.wasClosed || (channel.joinedOnce && (channel.isClosed() || channel.isLeaving()));
  }

  /** @returns {void} */
  hook() {
    const { channel } = this;
    const { joinPush, push, rejoin, trigger } = channel;
    const { payload } = joinPush;
    joinPush.payload = () => ({ ...payload.call(joinPush), ...this.renewal.params(), ...this.cursor?.params() });
    joinPush.receive("ok", (reply) => this.joined(reply));
    channel.rejoin = (...args) => {
      this.outbox.interrupt();
      if (this.mayJoin()) rejoin.apply(channel, args);
    };
    channel.push = (...args) => {
      this.cursor?.expectJump();
      return push.apply(channel, args);
    };
    // Not onMessage, so that the application can replace it.
    channel.trigger = (event, payload, ref, joinRef) => {
      if (this.cursor?.accepts(event, payload, ref, joinRef) === false) return;
      this.notice(event, payload, ref);
      trigger.call(channel, event, payload, ref, joinRef);
    };
    channel.on("phx_reply", (reply, ref) => this.outbox.replied(reply, ref));
    channel.onClose(() => this.closed());
  }

  /** @returns {boolean} */
  mayJoin() {
    const { channel, store } = this;
    // The stored cursor belongs to a user, who is known once the socket is open.
    this.deferred = store !== null && !channel.isLeaving() && !store.restoreCursor();
    if (this.deferred) channel.state = "errored"; // phoenix.js joins such a channel when the socket opens
    return !this.deferred;
  }

  /** @type {(reply: JoinReply | null) => void} */
  joined(reply) {
    this.login = this.socket.logins.connected;
    this.hold.release();
    this.renewal.joined();
    this.cursor?.joined(reply?._skein ?? {}); // absent if the topic has no history
    this.outbox.flush();
  }

  /** @type {(event: string, payload: unknown, ref?: string | null) => void} runs before phoenix.js sees a frame */
  notice(event, payload, ref) {
    const frame = /** @type {(Reply & { reason?: unknown }) | undefined} */ (payload);
    if (event === "skein:token_expired") {
      this.renewal.expired();
    } else if (event === "phx_error") {
      this.outbox.interrupt();
      this.renewal.channelFailed(frame?.reason);
    } else if (event === "phx_reply" && frame?.status === "error" && ref === this.channel.joinRef()) {
      this.hold.refused(frame.response);
      this.renewal.joinRejected(frame.response?.reason);
    } else if (event === "phx_reply" && frame?.status === "error") {
      this.renewal.pushRejected(frame.response?.reason);
    }
  }

  /** @returns {void} gives up the current join, if there is one */
  rejoin() {
    if (this.channel.isJoined()) this.channel.trigger("phx_error", { reason: "messages missing" });
  }

  /** @returns {void} follows the opening of a connection */
  opened() {
    const { channel } = this;
    this.rejoin();
    // A join that has waited in a buffer of phoenix.js has no token.
    if (channel.isJoining() && "token" in this.renewal.params()) channel.trigger("phx_error", { reason: "token missing" });
  }

  /** @returns {void} skips the rest of the pause after a failed join */
  joinNow() {
    const { channel } = this;
    if (!channel.isErrored() || !channel.socket.isConnected()) return;
    channel.rejoinTimer.reset();
    channel.rejoin();
  }

  /** @returns {void} follows the store's reading of an earlier page */
  restored() {
    this.identified();
    if (this.deferred) this.joinNow();
  }

  /** @returns {void} follows news about the user of the socket */
  identified() {
    if (this.socket.logins.compare(this.login) === "other") this.cursor?.forgetConnections();
    this.outbox.dismissOtherUsers();
    this.store?.identified();
  }

  /** @returns {void} */
  closed() {
    this.wasClosed = true;
    this.socket.channels.delete(this);
    this.renewal.cancel();
    this.cursor?.close();
    this.outbox.close();
  }
}
