import { guarded } from "../base/callback.js";
import { ChannelState, isMessage } from "../channel/channel.js";
import { channelParts, keepHooked, requireParts } from "./phoenix-hooks.js";

/** @import { Channel, Listener, Params } from "../../phoenix.js" */

/** PhoenixChannel makes a wire of a Channel of phoenix.js. No other code hooks into a Channel. */
export class PhoenixChannel {
  /**
   * @param {import("../connection/connection.js").Connection} connection
   * @param {Channel} channel
   * @param {import("./phoenix-hooks.js").HookCheck} hooks
   */
  constructor(connection, channel, hooks) {
    requireParts(channel, channelParts);
    requireParts(channel.joinPush, ["payload", "recHooks"]);
    this.channel = channel;
    this.hooks = hooks;
    /** Whether the channel has ended. phoenix.js also calls a channel closed that has yet to join. */
    this.wasClosed = false;
    /** The number of exceptions that its listeners have thrown. */
    this.exceptions = 0;
    /**
     * With resume, this reader stands for the listeners.
     * @type {import("../channel/reader.js").Reader | null}
     */
    this.reader = null;
    /** @type {ChannelState} */
    this.state = new ChannelState(connection, this);
    this.state.wanted = channel.joinedOnce;
    this.hookJoins();
    this.hookFrames();
  }

  /** @returns {string} */
  get topic() {
    return this.channel.topic;
  }

  /** @returns {string | null} */
  get joinRef() {
    return this.channel.joinRef();
  }

  /** @returns {import("../../index.js").ChannelStatus} */
  get status() {
    const { state, joinedOnce } = this.channel;
    if (this.wasClosed || (joinedOnce && (state === "closed" || state === "leaving"))) return "closed";
    return state === "joined" || state === "joining" ? state : "waiting";
  }

  /** @returns {void} */
  hookJoins() {
    const { channel, state, hooks } = this;
    const { joinPush, rejoin } = channel;
    const inheritedJoin = this.joinRef; // it has begun without the hooks
    keepHooked(joinPush, "payload", (payload) => () => {
      hooks.ran("joinPush.payload");
      return { ...payload.call(joinPush), ...state.joinParams() };
    });
    for (const hook of joinPush.recHooks) hook.callback = this.guard(hook.callback);
    joinPush.receive("ok", (reply) => {
      // Messages go out only after this reply, so it is the last moment to find a hook that has not run.
      const isSound = this.joinRef === inheritedJoin || this.confirmJoin();
      if (isSound) state.joined(reply);
    });
    joinPush.receive("timeout", () => state.joinTimedOut());
    channel.rejoinTimer.scheduleTimeout = () => state.pause();
    channel.rejoin = (timeout = channel.timeout) => {
      hooks.ran("rejoin");
      channel.rejoinTimer.reset(); // it can run from before the takeover
      if (state.beginJoin()) rejoin.call(channel, state.timeLimit.limit(timeout));
      else if (!this.wasClosed) channel.state = "errored"; // phoenix.js joins such a channel when the socket opens
    };
    channel.onClose((payload) => {
      this.wasClosed = true;
      state.closed(payload);
    });
  }

  /**
   * confirmJoin reports whether a join and its reply have passed all hooks.
   * @returns {boolean}
   */
  confirmJoin() {
    const { hooks } = this;
    if (!hooks.runs.get("decode")) hooks.fail("decode"); // the socket's own check follows only after this reply
    return hooks.confirm("rejoin", "joinPush.payload", "encode", "trigger");
  }

  /** @returns {void} */
  hookFrames() {
    const { channel, state } = this;
    const { on } = channel;
    const trigger = this.guard(channel.trigger.bind(channel)); // it calls onMessage of the application
    for (const binding of channel.bindings) binding.callback = this.guard(binding.callback);
    channel.on = (event, listener) => on.call(channel, event, this.guard(listener));
    // Not onMessage, so that the application can replace it.
    channel.trigger = (event, payload, ref = null, joinRef = null) => {
      // phoenix.js keeps the timer of an interrupted join, but forgets the name of the event that it will trigger.
      if (event === null) return;

      const { reader, exceptions } = this;
      const before = reader?.cursor ?? null;
      const frame = { topic: channel.topic, event, payload, ref, join_ref: joinRef };
      if (event === "phx_reply" && ref === this.joinRef) this.hooks.ran("trigger");
      if (!state.receive(frame)) return;
      trigger(event, payload, ref, joinRef);
      if (this.exceptions > exceptions && isMessage(frame)) reader?.failed(before);
      state.onChange();
    };
  }

  /**
   * After a listener that throws, phoenix.js would skip the others, and its own work.
   * @type {(listener: Listener) => Listener}
   */
  guard(listener) {
    /** @type {(error: unknown) => void} */
    const report = (error) => {
      this.exceptions++;
      (this.reader ?? this.state.connection).report(error);
    };
    return (...args) => guarded(report, () => listener(...args));
  }

  /** @returns {Params} */
  params() {
    return this.channel.params();
  }

  /** @returns {void} */
  join() {
    if (this.channel.joinedOnce) this.channel.rejoin();
    else this.channel.join();
  }

  /** @type {(reason: string) => void} */
  abandon(reason) {
    this.channel.trigger("phx_error", { reason });
  }

  /** @returns {void} */
  leave() {
    this.channel.leave();
  }
}
