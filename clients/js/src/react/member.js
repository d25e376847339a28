import { clientOf } from "./arguments.js";
import { joining, keptIfEqual } from "./state.js";

/** @import { JoinOptions, SkeinChannel as Channel } from "../../index.js" */
/** @import { ChannelOptions as Options, ChannelState as State } from "../../react.js" */
/** @import { Hook } from "../channel/screen.js" */
/** @import { Source } from "./arguments.js" */

/** Member is the part of one hook in a channel. React can subscribe and unsubscribe it several times. */
export class Member {
  /**
   * @param {Pick<Hook, "caller" | "options">} call
   * @param {Source | null | undefined} source
   * @param {string | null | undefined} topic
   * @param {Options} options
   */
  constructor(call, source, topic, options) {
    this.call = call;
    this.options = options;
    /**
     * It is set while the hook is subscribed.
     * @type {Channel | null}
     */
    this.channel = null;
    /**
     * What useChannel returns. It is null unless the hook is subscribed.
     * @type {State | null}
     */
    this.state = null;
    /** The position of the component's state, while the hook is not subscribed. */
    this.position = options.since ?? null;
    /**
     * The login to which that state belongs, after the first join.
     * @type {import("../login/logins.js").Login | undefined}
     */
    this.login = undefined;
    /**
     * The replies of the messages that the component has sent or seen.
     * @type {WeakSet<Promise<unknown>>}
     */
    this.known = new WeakSet();

    /** @type {(render: () => void) => () => void} */
    this.subscribe = (render) => {
      if (!source || !topic) return () => {};
      const channel = this.join(source, topic);
      this.channel = channel;
      this.update(channel);
      channel.onChange(() => {
        this.update(channel);
        render();
      });
      return () => {
        this.position = channel.cursor;
        this.channel = this.state = null;
        channel.leave();
      };
    };

    /** @type {(event: string, payload?: object, options?: import("../../index.js").SendOptions) => Promise<unknown>} */
    this.send = async (event, payload, sendOptions) => {
      if (!source || !topic) throw new Error(`send "${event}": ${call.caller} has no socket or no topic`);
      // The effects of children run before this member is subscribed.
      const channel = this.channel ?? this.join(source, topic);
      try {
        const { response } = channel.enqueue(event, payload, sendOptions);
        this.known.add(response);
        return response;
      } finally {
        if (channel !== this.channel) channel.leave();
      }
    };

    /** @type {(event: string, payload?: object) => boolean} */
    this.push = (event, payload) => this.channel?.push(event, payload) ?? false;
  }

  /** @type {(channel: Channel) => void} */
  update(channel) {
    const status = statusOf(channel);
    const { error, loaded, loadError } = channel;
    this.state = keptIfEqual(this.state ?? joining, { status, error, loaded, loadError });
  }

  /** @type {(source: Source, topic: string) => Channel} */
  join(source, topic) {
    /** @type {{ join(topic: string, options: JoinOptions, hook: Hook): Channel }} */
    const client = clientOf(source);
    return client.join(topic, optionsOf(this), {
      ...this.call,
      component: this,
      stock: client !== source,
      store: this.options.store,
      listens: () => Boolean(this.options.on),
      listenersOf: (event) => {
        const { on = {} } = this.options;
        const isOwn = Object.prototype.hasOwnProperty.call(on, event); // other clients choose the names
        return isOwn && on[event] ? [on[event]] : [];
      },
    });
  }

  /** @type {(message: import("../../index.js").RestoredMessage) => void} */
  restore(message) {
    if (this.known.has(message.reply)) return;
    this.known.add(message.reply);
    return this.options.onRestore?.(message);
  }
}

/** @type {(channel: Channel) => State["status"]} */
function statusOf({ state, error }) {
  if (state === "joined" || state === "closed") return state;
  return error ? "rejected" : "joining";
}

/**
 * optionsOf returns options that follow the latest render.
 * @type {(member: Member) => JoinOptions}
 */
export function optionsOf(member) {
  return {
    since: member.position,
    storeCursor: false,
    params: () => member.options.params ?? {},
    onRestore: member.options.onRestore && ((message) => member.restore(message)),
    get onError() {
      return member.options.onError;
    },
    get onLoad() {
      return member.options.onLoad;
    },
    get onGap() {
      return member.options.onGap;
    },
  };
}
