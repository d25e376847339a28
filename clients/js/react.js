// React hooks for channels, lists and presence. Each hook is a screen of a SkeinClient. Rendering has no effect on the client.

import { useEffect, useMemo, useSyncExternalStore } from "react";
import { SkeinClient } from "./index.js";

/**
 * @typedef {SkeinClient | import("./react.js").ChannelSocket} Source
 * @typedef {import("./index.js").SkeinChannel} Channel
 * @typedef {import("./index.js").JoinOptions} JoinOptions
 * @typedef {import("./react.js").ChannelOptions} Options
 * @typedef {import("./react.js").ChannelState} State
 * @typedef {import("./react.js").PresenceEntries} List
 * @typedef {import("./index.js").ListOptions} ListOptions
 * @typedef {import("./index.js").SkeinList} SkeinList
 * @typedef {Pick<SkeinList, "items" | "status" | "error">} ListState
 * @typedef {import("./src/screen.js").Hook} Hook
 */

const idle = /** @type {State} */ ({ status: "idle", error: null, loaded: false, loadError: null });
const joining = /** @type {State} */ ({ ...idle, status: "joining" });
const loading = /** @type {ListState} */ ({ items: [], status: "loading", error: null });
const catchingUp = /** @type {const} */ ({ status: "stale", error: { reason: "catching up" } });
const nobody = /** @type {List} */ ([]);

/**
 * useChannel joins a topic while the component is mounted, and resumes after reconnects.
 * @param {Source | null | undefined} source
 * @param {string | null | undefined} topic
 * @param {Options} options
 * @returns {State & Pick<Member, "send" | "push">}
 */
export function useChannel(source, topic, options = {}) {
  const member = useMember("useChannel", source, topic, options);
  const initial = topic ? joining : idle; // a server has no connection, and must render the same
  const state = useSyncExternalStore(member.subscribe, () => member.state ?? initial, () => initial);
  return useMemo(() => ({ ...state, send: member.send, push: member.push }), [state, member]);
}

/**
 * useList keeps a live list while the component is mounted.
 * @param {Source | null | undefined} source
 * @param {string | null | undefined} topic
 * @param {ListOptions} options
 * @returns {ListState & Pick<Member, "send" | "push">}
 */
export function useList(source, topic, options) {
  const member = useMemo(() => new ListMember(source, topic, options), [source, topic, options?.event]);
  useEffect(() => member.rendered(options));
  const state = useSyncExternalStore(member.subscribe, () => member.listState, () => loading);
  const isOfOtherURL = state.status === "current" && urlOf(options.load) !== urlOf(member.listOptions.load); // until the effect has run
  return useMemo(() => ({ ...state, ...(isOfOtherURL && catchingUp), send: member.send, push: member.push }), [state, isOfOtherURL, member]);
}

/**
 * usePresence joins a topic while the component is mounted, and returns its presence list.
 * @param {Source | null | undefined} source
 * @param {string | null | undefined} topic
 * @param {import("./react.js").PresenceOptions} options
 * @returns {List}
 */
export function usePresence(source, topic, options = {}) {
  const member = useMember("usePresence", source, topic, { params: options.params }, options);
  return useSyncExternalStore(member.subscribe, () => member.channel?.presence ?? nobody, () => nobody);
}

/** @type {(caller: string, source: Source | null | undefined, topic: string | null | undefined, options: Options, given?: object) => Member} */
function useMember(caller, source, topic, options, given = options) {
  // Each topic gets its own member, so the handlers of a new topic receive nothing from the old one.
  const member = useMemo(() => new Member({ caller, options: given }, source, topic, options), [source, topic]);
  useEffect(() => {
    member.options = options;
  });
  return member;
}

/** @type {WeakMap<object, SkeinClient>} */
const clients = new WeakMap();

/** @type {(source: Source) => SkeinClient} gives all hooks of a Socket of phoenix.js the same client */
function clientOf(source) {
  if ("join" in source) return source;
  const client = clients.get(source) ?? new SkeinClient(source);
  clients.set(source, client);
  return client;
}

/** @type {(channel: Channel) => State["status"]} */
function statusOf({ state, error }) {
  if (state === "joined" || state === "closed") return state;
  return error ? "rejected" : "joining";
}

/** @type {<T extends object>(before: T, next: T) => T} keeps the object if nothing has changed, so that React need not render */
function keptIfEqual(before, next) {
  return Object.entries(next).every(([name, value]) => value === Object(before)[name]) ? before : next;
}

/** Member is the part of one hook in a channel. React can subscribe and unsubscribe it several times. */
class Member {
  /**
   * @param {Pick<Hook, "caller" | "options">} call
   * @param {Source | null | undefined} source
   * @param {string | null | undefined} topic
   * @param {Options} options
   */
  constructor(call, source, topic, options) {
    this.call = call;
    this.options = options;
    this.channel = /** @type {Channel | null} */ (null); // while it is subscribed
    this.state = /** @type {State | null} */ (null);
    this.position = options.since ?? null; // of the component's state, while it is not subscribed
    this.login = /** @type {import("./src/login.js").Login | undefined} */ (undefined); // whose state that is, after the first join
    this.known = /** @type {WeakSet<Promise<unknown>>} */ (new WeakSet()); // the replies of the messages that the component has sent or seen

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
        [this.position, this.channel, this.state] = [channel.cursor, null, null];
        channel.leave();
      };
    };

    /** @type {(event: string, payload?: object, options?: import("./index.js").SendOptions) => Promise<unknown>} */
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
    const [status, { error, loaded, loadError }] = [statusOf(channel), channel];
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

  /** @type {(message: import("./index.js").RestoredMessage) => void} */
  restore(message) {
    if (this.known.has(message.reply)) return;
    this.known.add(message.reply);
    return this.options.onRestore?.(message);
  }
}

/** ListMember is the part of useList in a channel. Each subscription has its own list, which loads. */
class ListMember extends Member {
  /**
   * @param {Source | null | undefined} source
   * @param {string | null | undefined} topic
   * @param {ListOptions} options
   */
  constructor(source, topic, options) {
    super({ caller: "useList", options }, source, topic, options ?? {});
    this.listOptions = { ...options };
    this.listState = loading;
    this.refresh = () => {};

    /** @type {(render: () => void) => () => void} */
    this.subscribe = (render) => {
      if (!source || !topic) return () => {};
      const list = this.open(source, topic);
      this.channel = list.channel;
      list.onChange(() => {
        const { items, status, error } = list;
        const isBlank = status === "loading" && items.length === 0;
        this.listState = keptIfEqual(this.listState, { items: isBlank ? loading.items : items, status, error });
        render();
      });
      return () => {
        [this.channel, this.listState] = [null, loading];
        list.leave();
      };
    };
  }

  /** @type {(source: Source, topic: string) => SkeinList} */
  open(source, topic) {
    /** @type {{ list(topic: string, options: ListOptions, hook: Hook): SkeinList }} */
    const client = clientOf(source);
    this.follow();
    return client.list(topic, this.listOptions, { ...this.call, component: {}, stock: false, onList: (refresh) => (this.refresh = refresh) });
  }

  /** @returns {void} gives the list the options of the latest render */
  follow() {
    const { load, sort, onError } = /** @type {ListOptions} */ (this.options);
    const { params, onRestore } = optionsOf(this);
    Object.assign(this.listOptions, { load, sort, onError, params, onRestore });
  }

  /** @type {(options: ListOptions) => void} A function is new in each render, so only another URL causes a load. */
  rendered(options) {
    const { load, sort } = this.listOptions;
    this.options = options ?? {};
    this.follow();
    if (!this.channel) return;
    const isNewURL = urlOf(options.load) !== urlOf(load);
    if (isNewURL) this.channel.reload();
    if (isNewURL || options.sort !== sort) this.refresh();
  }
}

/** @type {(load: ListOptions["load"]) => string | undefined} */
const urlOf = (load) => (typeof load === "string" ? load : Object(load).href);

/** @type {(member: Member) => JoinOptions} returns options that follow the latest render */
function optionsOf(member) {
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
