import { callListener, checkFunctions, guarded } from "../base/callback.js";
import { soon } from "../base/microtask.js";
import { currentParams, warnOfUnknown } from "../base/options.js";
import { randomKey } from "../base/random.js";
import { SendError, checkedMessage, outgoing } from "./message.js";
import { Reader } from "./reader.js";

/** @import * as api from "../../index.js" */
/** @import { Params } from "../../phoenix.js" */
/** @import { MessageListener } from "./reader.js" */

/**
 * Hook is what a React hook, such as useChannel, passes to join besides the options. It is no part of the API.
 * @typedef {object} Hook
 * @property {string} caller is the name of the hook, for the texts of errors and warnings
 * @property {object} options are the options as the application has passed them, for the warning of unknown ones
 * @property {(event: string) => MessageListener[]} [listenersOf] returns the component's listeners of an event
 * @property {() => boolean} [listens] reports whether the component listens to any event
 * @property {(controls: HookControls) => void} [onOpen] receives the controls of a new query or list
 * @property {boolean} stock is true if the hook was given an ordinary ("stock") Socket of phoenix.js in place of a
 *   SkeinClient. Messages then never wait for a load or a listener, and onRestore gets only stored messages.
 * @property {{ login?: import("../login/logins.js").Login }} component outlasts the screen. A hidden component keeps
 *   its state, so this object remembers the login to which that state belongs.
 * @property {api.Store} [store] replaces the client's store for this channel
 */

/**
 * HookControls is what a query or a list offers to its hook besides the public handle.
 * @typedef {object} HookControls
 * @property {() => void} showOptions shows the effect of new options at once
 * @property {(changes: api.QueryChanges) => void} change gives a query another URL or other topics. A list reads its
 *   URL from the options, and only notes that it has changed.
 * @property {(forget: () => void) => (() => void) | null} watchUser calls forget when the present data may no longer
 *   be the user's, even after leave. It returns a function that ends the watch, or null if the data may be another
 *   user's already.
 */

/**
 * Screen stands for one call of join, by the application or by a hook, a query or a list. The screens of a topic share
 * one channel, but each has its own listeners, its own Reader and its own observers, which are the listeners of
 * onChange. The application sees a screen only through handleOf.
 *
 * A screen has the status of its channel until it leaves, which is final. If the server closes the channel, the screen
 * can return: it then moves to a new channel of the same topic, so the fields topic and channel can change.
 */
export class Screen {
  /**
   * @param {import("./topic.js").SharedTopic} topic
   * @param {api.JoinOptions} options
   * @param {(error: unknown) => void} report
   * @param {Hook} [hook]
   */
  constructor(topic, options, report, hook) {
    const { channel } = topic;
    this.topic = topic;
    this.channel = channel;
    this.report = report;
    this.hook = hook;
    this.options = options;
    this.params = () => currentParams(options.params);
    /** Whether the application has called leave. */
    this.left = false;

    /**
     * The listeners that the application has added with on.
     * @type {Set<{ event: string, listener: MessageListener }>}
     */
    this.listeners = new Set();
    /**
     * This function is called for an event that no screen of the topic listens to.
     * @type {((event: string) => void) | null}
     */
    this.onUnheard = null;
    /**
     * This function is called when a message has arrived or has been handled.
     * @type {(() => void) | null}
     */
    this.onProgress = null;
    /**
     * This function is called after each event of the channel, even if the observers would see no change.
     * @type {(() => void) | null}
     */
    this.onChannelEvent = null;
    /** This function moves the screen to another channel if the server has closed its own. The client sets it. */
    this.reopen = () => {};
    /**
     * The closed topic to which the screen goes back if the edge refuses its return. It is null after a join.
     * @type {import("./topic.js").SharedTopic | null}
     */
    this.closedTopic = null;
    /**
     * The listeners that the application has added with onChange.
     * @type {Set<() => unknown>}
     */
    this.observers = new Set();
    /**
     * What the observers have seen last.
     * @type {{ status?: string, error?: Params | null, entries?: unknown, loaded?: boolean, loadError?: unknown }}
     */
    this.shown = {};

    this.reader = new Reader(channel.wire.topic, options, {
      report,
      listenersOf: (event) => {
        const listeners = this.listenersOf(event);
        if (listeners.length === 0 && this.onUnheard && !this.topic.hears(event)) this.onUnheard(event);
        return listeners;
      },
      listens: hook?.listens ?? (() => this.listeners.size > 0),
      isUserUndecided: () => {
        const { connection, ended, login } = this.channel;
        return !ended && connection.identity.compare(login) === "undecided";
      },
      hasLostLogin: () => channel.connection.identity.hasLostLogin,
      ordered: !hook?.stock,
      stored: options.storeCursor ?? false,
      onProgress: () => this.progressed(),
    });

    // A React component that was hidden still has its state, so even the first join of this screen can have missed
    // messages. The screen resumes at the component's cursor only if the user is the same.
    const earlier = hook?.component.login;
    if (earlier) {
      this.reader.started = true;
      if (channel.connection.identity.compare(earlier) !== "same") this.reader.forget();
    }

    this.watchOutbox();
  }

  /**
   * watchOutbox lets onRestore see the channel's unsent messages, until a call of unwatch.
   * @returns {void}
   */
  watchOutbox() {
    const { onRestore } = this.options;
    this.unwatch = onRestore && this.channel.outbox.watch(onRestore, this.report, { queued: !this.hook?.stock });
  }

  /**
   * moveTo attaches the screen to another channel of its topic. The handle and its listeners stay, because the
   * application may have passed them on.
   * @type {(topic: import("./topic.js").SharedTopic) => void}
   */
  moveTo(topic) {
    this.unwatch?.();
    this.topic = topic;
    this.channel = topic.channel;
    this.reader.reopen();
    this.watchOutbox();
  }

  /**
   * rejoin returns to a channel that the server has closed. It follows a call of reload, with which the application
   * says that its user may have access again.
   * @returns {void}
   */
  rejoin() {
    if (this.left) return;
    this.reopen();
    this.channel.askToReturn();
  }

  /**
   * rejoinUnlessRefused is like rejoin. But if the edge refuses the join, the screen goes back to its closed channel,
   * so that its messages fail instead of waiting.
   * @returns {void}
   */
  rejoinUnlessRefused() {
    const { topic } = this;
    this.rejoin();
    if (this.topic !== topic && !this.channel.isJoined) this.closedTopic = topic;
  }

  /**
   * listenersOf returns the listeners of an event. A hook can supply its own instead.
   * @type {(event: string) => MessageListener[]}
   */
  listenersOf(event) {
    const ofHook = this.hook?.listenersOf?.(event);
    return ofHook ?? [...this.listeners].filter((each) => each.event === event).map(({ listener }) => listener);
  }

  /** @returns {api.ChannelStatus} */
  get status() {
    return this.left ? "closed" : this.channel.wire.status;
  }

  /**
   * expectParams reports the first parameter of this screen that cannot take effect, because the shared channel has
   * another value for it.
   * @type {(ofChannel: () => Params) => void}
   */
  expectParams(ofChannel) {
    guarded(this.report, () => {
      const used = ofChannel();
      const own = Object.entries(this.params());
      const [name] = own.find(([key, value]) => JSON.stringify(value) !== JSON.stringify(used[key])) ?? [];
      if (name === undefined) return;

      const problem = `the channel is open with other params, so "${name}" is ignored`;
      throw new Error(`join "${this.reader.topic}": ${problem}; leave its other screens first`);
    });
  }

  /**
   * Whether the observers have yet to see the reader's present values of loaded and loadError.
   * @returns {boolean}
   */
  get loadHasChanged() {
    return this.reader.loaded !== this.shown.loaded || this.reader.loadError !== this.shown.loadError;
  }

  /**
   * progressed follows each step of the reader, and saves the cursor. The observers are called in a microtask, because
   * between the end of onGap and the start of onLoad the reader only seems loaded.
   * @returns {void}
   */
  progressed() {
    this.channel.store?.saveCursor();
    this.onProgress?.();
    if (this.loadHasChanged) soon(() => this.notify());
  }

  /**
   * notify calls the observers if the handle shows something new, and reports a new reason for a rejected join.
   * @returns {void}
   */
  notify() {
    this.onChannelEvent?.();

    const { status, shown } = this;
    const { error } = this.channel;
    const { loaded, loadError } = this.reader;
    const { entries } = this.topic.presence;
    const channelIsSame = status === shown.status && error === shown.error && entries === shown.entries;
    if (this.left || (channelIsSame && !this.loadHasChanged)) return;
    this.shown = { status, error, entries, loaded, loadError };

    // Two rejections are not reported: that of an edge which names a time to retry, because it is only busy, and that
    // of a hook, which returns the error to its component.
    const isRejected = status === "waiting" && error && error.retry_after_ms === undefined;
    if (isRejected && error.reason !== shown.error?.reason && !this.hook) {
      this.report(new Error(`join "${this.reader.topic}": ${error.reason}`, { cause: error }));
    }

    for (const observer of [...this.observers]) callListener(this.report, observer);
  }

  /**
   * enqueue gives a message to the outbox, which sends it until it has a final reply.
   * @type {(event: string, payload: unknown, options?: api.SendOptions) => import("./message.js").Outgoing}
   */
  enqueue(event, payload, options = {}) {
    const { key = randomKey(), signal } = options;
    warnOfUnknown("send", options);

    const message = outgoing(checkedMessage(event, key, payload ?? {}), this.channel.connection.identity.author());
    message.sender = this;
    if (this.left) message.reply.reject(new SendError(event, "channel closed"));
    else this.channel.outbox.add(message, signal);
    return message;
  }

  /**
   * push writes a message once, without the outbox. It returns false if the channel is not joined.
   * @type {(event: string, payload?: unknown) => boolean}
   */
  push(event, payload) {
    const { channel } = this;
    const content = checkedMessage(event, "unused", payload ?? {});
    channel.connection.identity.author(); // this call ends the connection if the user has changed
    if (this.left || !channel.isJoined) return false;

    channel.write(event, content.payload);
    return true;
  }

  /**
   * leave ends the screen. The channel's unsent messages still go out, unless the option discard deletes them.
   * @type {(options?: { discard?: boolean }) => void}
   */
  leave(options = {}) {
    const { discard = false } = options;
    warnOfUnknown("leave", options);
    if (this.left) return;

    this.left = true;
    if (this.hook && this.reader.placed) this.hook.component.login = this.channel.login;
    this.channel.store?.saveLastCursor([this.reader]);
    this.reader.close();
    this.unwatch?.();
    this.topic.remove(this);
    this.onChannelEvent?.();

    if (!discard) return;
    this.channel.store?.discard();
    this.channel.outbox.clear("channel closed");
  }
}

/**
 * subscribe adds an element to a set, and returns a function that removes it again.
 * @type {<T>(set: Set<T>, element: T) => () => void}
 */
export function subscribe(set, element) {
  set.add(element);
  return () => void set.delete(element);
}

/**
 * handleOf returns what the application gets of a screen. The handle has only closures, so a Proxy around it, such as
 * that of Vue's reactive(), cannot wrap the client's internal objects.
 * @type {(screen: Screen) => api.SkeinChannel}
 */
export function handleOf(screen) {
  const { reader } = screen;
  return {
    topic: reader.topic,
    get state() {
      return screen.status;
    },
    get error() {
      return screen.left ? null : screen.channel.error;
    },
    get response() {
      return screen.channel.response;
    },
    get presence() {
      return screen.topic.presence.entries;
    },
    get cursor() {
      return reader.cursor;
    },
    get loaded() {
      return reader.loaded;
    },
    get loadError() {
      return reader.loadError;
    },
    reload: () => reader.refresh(),
    on(event, listener) {
      checkFunctions(`on "${event}"`, { listener: listener ?? false });
      return subscribe(screen.listeners, { event, listener: /** @type {MessageListener} */ (listener) });
    },
    onChange: (listener) => subscribe(screen.observers, () => listener()),
    send: async (event, payload, options) => screen.enqueue(event, payload, options).reply.promise,
    enqueue(event, payload, options) {
      const { channel } = screen;
      const message = screen.enqueue(event, payload, options);
      if (!channel.store && channel.outbox.queue.has(message)) message.stored.resolve(undefined);
      const cancel = () => channel.outbox.cancel(message);
      return { key: message.key, stored: message.stored.promise, response: message.reply.promise, cancel };
    },
    push: (event, payload) => screen.push(event, payload),
    leave: (options) => screen.leave(options),
  };
}
