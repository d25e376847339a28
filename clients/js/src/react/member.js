import { clientOf } from "./arguments.js";
import { joining, keptIfEqual } from "./state.js";

/** @import { JoinOptions, SkeinChannel as Channel } from "../../index.js" */
/** @import { ChannelOptions as Options, ChannelState as State } from "../../react.js" */
/** @import { Hook } from "../channel/screen.js" */
/** @import { Source } from "./arguments.js" */

/**
 * Member connects one call of useChannel or usePresence to its topic. It lasts as long as the component keeps its
 * client and its topic.
 *
 * React can subscribe and unsubscribe it several times, as in Strict Mode or while <Activity> hides the component. Each
 * subscription calls the client's join, and so opens a new screen, which is one caller's share of the topic's channel.
 * In between, the member keeps the position and the login of the component's state, so that the next screen resumes
 * there.
 */
export class Member {
  /**
   * @param {Pick<Hook, "caller" | "options">} call
   * @param {Source | null | undefined} source
   * @param {string | null | undefined} topic
   * @param {Options} options
   */
  constructor(call, source, topic, options) {
    /** The name of the hook and the options as the application has passed them, for errors and warnings. */
    this.call = call;
    /** The options of the latest render. */
    this.options = options;
    /**
     * The handle of the screen. It is null unless the hook is subscribed.
     * @type {Channel | null}
     */
    this.channel = null;
    /**
     * What useChannel returns. It is null unless the hook is subscribed.
     * @type {State | null}
     */
    this.state = null;
    /**
     * The previous screen, whose cursor is the position of the component's state. That cursor still moves if a listener
     * was running when the screen left.
     * @type {{ readonly cursor: string | null }}
     */
    this.previous = { cursor: options.since ?? null };
    /**
     * The login to which that state belongs, after the first join.
     * @type {import("../login/logins.js").Login | undefined}
     */
    this.login = undefined;
    /**
     * The replies of the messages that the component has sent or seen, so that onRestore gets none of them again.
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
        this.previous = channel;
        this.channel = this.state = null;
        channel.leave();
      };
    };

    /** @type {(event: string, payload?: object, options?: import("../../index.js").SendOptions) => Promise<unknown>} */
    this.send = async (event, payload, sendOptions) => {
      if (!source || !topic) throw new Error(`send "${event}": ${call.caller} has no socket or no topic`);

      // The effects of children run before this member is subscribed. Their messages get a screen of their own, and the
      // channel still sends them after that screen has left.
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

  /**
   * update copies the channel's state.
   * @type {(channel: Channel) => void}
   */
  update(channel) {
    const status = statusOf(channel);
    const { error, loaded, loadError } = channel;
    this.state = keptIfEqual(this.state ?? joining, { status, error, loaded, loadError });
  }

  /**
   * join opens a screen whose listeners are always those of the latest render. Its third argument has what only hooks
   * pass to the client. There, stock means that the source is an ordinary Socket of phoenix.js, and component is where
   * the screen notes its login for the next one.
   * @type {(source: Source, topic: string) => Channel}
   */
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
        // Other clients can choose the names of events, so one such as "constructor" must find no listener.
        const isOwn = Object.prototype.hasOwnProperty.call(on, event);
        return isOwn && on[event] ? [on[event]] : [];
      },
    });
  }

  /**
   * restore passes an unsent message to onRestore, unless the component knows it already.
   * @type {(message: import("../../index.js").RestoredMessage) => void}
   */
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
 * optionsOf returns the options for a member's join. Its getters read the functions of the latest render.
 * @type {(member: Member) => JoinOptions}
 */
export function optionsOf(member) {
  return {
    since: member.previous.cursor,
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
