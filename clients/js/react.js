// React hooks for channels, queries, lists and presence. Each hook is a screen of a SkeinClient. Rendering has no effect on the client.

import { useEffect, useInsertionEffect, useMemo, useSyncExternalStore } from "react";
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
 * @typedef {import("./index.js").Topics} Topics
 * @typedef {import("./index.js").QueryOptions} QueryOptions
 * @typedef {import("./index.js").SkeinQuery} SkeinQuery
 * @typedef {Pick<SkeinQuery, "data" | "status" | "error">} QueryState
 * @typedef {import("./src/channel/screen.js").Hook} Hook
 * @typedef {import("./src/channel/screen.js").HookControls} HookControls
 */

const idle = /** @type {State} */ ({ status: "idle", error: null, loaded: false, loadError: null });
const joining = /** @type {State} */ ({ ...idle, status: "joining" });
const loading = /** @type {ListState} */ ({ items: [], status: "loading", error: null });
const noData = /** @type {QueryState} */ ({ data: undefined, status: "loading", error: null });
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
 * @returns {ListState & Pick<ListMember, "send" | "push" | "reload">}
 */
export function useList(source, topic, options) {
  const member = useMemo(() => new ListMember(source, topic, options), [source, topic, options?.event]);
  useEffect(() => member.rendered(options));
  const state = useView(member);
  const isOfOtherURL = state.status === "current" && urlOf(options.load) !== urlOf(member.listOptions.load); // until it is applied
  const { send, push, reload } = member;
  return useMemo(() => ({ ...state, ...(isOfOtherURL && catchingUp), send, push, reload }), [state, isOfOtherURL, member]);
}

/**
 * useQuery keeps the result of a route fresh while the component is mounted.
 * @param {Source | null | undefined} source
 * @param {Topics | null | undefined} topics
 * @param {QueryOptions} options
 * @returns {QueryState & Pick<QueryMember, "reload">}
 */
export function useQuery(source, topics, options) {
  const member = useMemo(() => new QueryMember(topics ? source : null, topics ?? [], options), [source, !topics]);
  useEffect(() => member.rendered(topics ?? [], options));
  const state = useView(member);
  const change = member.changeTo(topics ?? [], options);
  return useMemo(() => {
    const isOutdated = change !== "none" && state.status === "current";
    return { ...(change === "other data" ? noData : { ...state, ...(isOutdated && catchingUp) }), reload: member.reload };
  }, [state, change, member]);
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

/**
 * @template {ListState | QueryState} S
 * @param {{ view: View<S>, subscribe: (render: () => void) => () => void }} member
 * @returns {S}
 */
function useView({ view, subscribe }) {
  // <Activity> ends all other kinds of effect when it hides a component, so only this one can tell an unmount.
  useInsertionEffect(() => view.mount(), [view]);
  return useSyncExternalStore(subscribe, () => view.state, () => view.blank);
}

/**
 * reloadSoon waits for the hook's own effect, which passes on the options of the same render as the caller's.
 * Its promise is also a function that does nothing: after useEffect(() => reload()), React calls the result as the
 * effect's cleanup, and would unmount the whole app if that failed.
 * @type {(current: () => SkeinList | SkeinQuery | null) => Promise<void> & (() => void)}
 */
function reloadSoon(current) {
  const promise = Promise.resolve().then(() => current()?.reload());
  const cleanup = Object.setPrototypeOf(() => {}, Promise.prototype);
  for (const name of /** @type {const} */ (["then", "catch", "finally"])) cleanup[name] = promise[name].bind(promise);
  return cleanup;
}

/** @type {WeakMap<object, SkeinClient>} */
const clients = new WeakMap();

/**
 * clientOf gives all hooks of a Socket of phoenix.js the same client.
 * @type {(source: Source) => SkeinClient}
 */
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

/**
 * keptIfEqual keeps the object if nothing has changed, so that React need not render.
 * @type {<T extends object>(before: T, next: T) => T}
 */
function keptIfEqual(before, next) {
  return Object.entries(next).every(([name, value]) => value === Object(before)[name]) ? before : next;
}

/** @type {(error: ListState["error"]) => boolean} */
const deniesData = (error) => [403, 404, 410].includes(error?.status);

/**
 * View is what useList or useQuery shows. A hidden component has no list or query, so the view keeps the last data as
 * stale, until the next list or query has loaded or the user may have changed.
 * @template {ListState | QueryState} S
 */
class View {
  /** @param {S} blank */
  constructor(blank) {
    this.blank = blank;
    this.state = blank;
    this.render = () => {};
    /**
     * The latest state of the list or query, which the kept data covers.
     * @private
     */
    this.actual = blank;
    /** @private */
    this.isMounted = false;
    /**
     * It is set exactly while data is kept.
     * @private
     * @type {(() => void) | null}
     */
    this.unwatchUser = null;
  }

  /** @returns {() => void} */
  mount() {
    this.isMounted = true;
    return () => {
      this.isMounted = false;
      this.release();
    };
  }

  /** @type {(actual: S) => void} */
  show(actual) {
    this.actual = actual;
    if (actual.status !== "loading") this.release();
    this.state = keptIfEqual(this.state, this.unwatchUser ? this.keptState() : actual);
    this.render();
  }

  /**
   * keep precedes the end of the list or query.
   * @type {(controls: HookControls | null) => void}
   */
  keep(controls) {
    if (!this.isMounted) this.render = () => {};
    if (controls && this.isMounted && this.actual.status !== "loading") {
      this.unwatchUser = controls.watchUser(() => this.forget());
    }
    this.show(this.blank);
  }

  /** @returns {void} */
  forget() {
    this.release();
    this.show(this.actual);
  }

  /**
   * @private
   * @returns {void}
   */
  release() {
    this.unwatchUser?.();
    this.unwatchUser = null;
  }

  /**
   * The status of a refusal stays, because the component would otherwise show the data again.
   * @private
   * @returns {S}
   */
  keptState() {
    const { actual, state } = this;
    const error = actual.error ?? catchingUp.error;
    const staysDenied = deniesData(state.error) && !deniesData(error);
    return { ...state, status: "stale", error: staysDenied ? { ...error, status: state.error?.status } : error };
  }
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
    /**
     * It is set while the hook is subscribed.
     * @type {Channel | null}
     */
    this.channel = null;
    this.state = /** @type {State | null} */ (null);
    /** The position of the component's state, while the hook is not subscribed. */
    this.position = options.since ?? null;
    /**
     * The login to which that state belongs, after the first join.
     * @type {import("./src/login/logins.js").Login | undefined}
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
    this.view = new View(loading);
    this.controls = /** @type {HookControls | null} */ (null);
    /**
     * It is set while the hook is subscribed.
     * @type {SkeinList | null}
     */
    this.list = null;
    this.throttle = new ChangeThrottle("useList", () => this.applyURL());
    this.reload = () => reloadSoon(() => this.list);

    /** @type {(render: () => void) => () => void} */
    this.subscribe = (render) => {
      if (!source || !topic) return () => {};
      const list = this.open(source, topic);
      [this.list, this.channel] = [list, list.channel];
      this.view.render = render;
      list.onChange(() => {
        const { items, status, error } = list;
        const isBlank = status === "loading" && items.length === 0;
        this.view.show({ items: isBlank ? loading.items : items, status, error });
      });
      return () => {
        this.list = this.channel = null;
        this.view.keep(this.controls);
        this.throttle.cancel();
        list.leave();
      };
    };
  }

  /** @type {(source: Source, topic: string) => SkeinList} */
  open(source, topic) {
    /** @type {{ list(topic: string, options: ListOptions, hook: Hook): SkeinList }} */
    const client = clientOf(source);
    this.follow();
    this.listOptions.load = /** @type {ListOptions} */ (this.options).load;
    /** @type {Hook["onOpen"]} */
    const onOpen = (controls) => (this.controls = controls);
    return client.list(topic, this.listOptions, { ...this.call, component: {}, stock: false, onOpen });
  }

  /**
   * follow gives the list the options of the latest render, except for another URL.
   * @returns {void}
   */
  follow() {
    const { load, sort, refresh, headers, credentials, onError } = /** @type {ListOptions} */ (this.options);
    const { params, onRestore } = optionsOf(this);
    Object.assign(this.listOptions, { sort, refresh, headers, credentials, onError, params, onRestore });
    if (!this.list || urlOf(load) === urlOf(this.listOptions.load)) this.listOptions.load = load;
  }

  /**
   * A function is new in each render, so only another URL causes a load.
   * @type {(options: ListOptions) => void}
   */
  rendered(options) {
    const { sort, refresh } = this.listOptions;
    this.options = options ?? {};
    this.follow();
    this.throttle.rendered(urlOf(options?.load), urlOf(options?.load) !== urlOf(this.listOptions.load));
    if (this.list && (options.sort !== sort || !Object.is(options.refresh, refresh))) this.controls?.showOptions();
  }

  /**
   * applyURL does not call the list's own reload, because a render must not join a closed channel again.
   * @returns {void}
   */
  applyURL() {
    this.listOptions.load = /** @type {ListOptions} */ (this.options).load ?? this.listOptions.load;
    this.channel?.reload();
    this.controls?.showOptions();
  }
}

/** QueryMember is the part of useQuery in a client. Each subscription has its own query, which loads. */
class QueryMember {
  /**
   * @param {Source | null | undefined} source
   * @param {Topics} topics
   * @param {QueryOptions} options
   */
  constructor(source, topics, options) {
    /** @private */
    this.source = source;
    /**
     * The arguments of the latest render.
     * @private
     */
    this.latest = { topics, options };
    /**
     * The topics that the query has.
     * @private
     */
    this.topicsKey = keyOf(topics);
    /**
     * The options that the query has. It reads them at each load.
     * @private
     */
    this.options = { ...options };
    /**
     * @private
     * @type {SkeinQuery | null}
     */
    this.query = null;
    /** @private */
    this.throttle = new ChangeThrottle("useQuery", () => this.applyChange());
    /**
     * @private
     * @type {HookControls | null}
     */
    this.controls = null;
    this.view = new View(noData);

    this.reload = () => reloadSoon(() => this.query);
    /** @type {(render: () => void) => () => void} */
    this.subscribe = (render) => {
      this.view.render = render;
      this.open();
      return () => {
        this.throttle.cancel();
        this.view.keep(this.controls);
        this.close();
      };
    };
  }

  /**
   * changeTo compares the arguments of a render with those of the query. Other topics mean another screen, whose
   * data must not be shown, unless the URL is still the same.
   * @type {(topics: Topics, options: QueryOptions) => "none" | "topics" | "URL" | "other data"}
   */
  changeTo(topics, options) {
    const url = urlOf(options?.load);
    const isSameURL = url === urlOf(this.options.load);
    if (keyOf(topics) === this.topicsKey) return isSameURL ? "none" : "URL";
    return isSameURL && url !== undefined ? "topics" : "other data";
  }

  /** @type {(topics: Topics, options: QueryOptions) => void} */
  rendered(topics, options) {
    this.latest = { topics, options };
    if (!this.query) return;
    const differs = this.changeTo(topics, options) !== "none";
    if (!differs) this.followOptions();
    this.throttle.rendered(JSON.stringify([keyOf(topics), urlOf(options?.load)]), differs);
  }

  /**
   * @private
   * @returns {void}
   */
  followOptions() {
    const { load, refresh, headers, credentials, onError } = this.latest.options ?? {};
    const params = () => currentParams(this.latest.options);
    const isNewRefresh = !Object.is(refresh, this.options.refresh);
    Object.assign(this.options, { load, refresh, headers, credentials, onError, params });
    if (isNewRefresh) this.controls?.showOptions();
  }

  /**
   * @private
   * @returns {void}
   */
  applyChange() {
    const { topics, options } = this.latest;
    const change = this.changeTo(topics, options);
    if (change === "other data") {
      this.close();
      this.open();
    } else {
      void this.query?.reload(change === "URL" ? { load: options.load } : { topics });
      this.topicsKey = keyOf(topics);
      this.followOptions();
      // The latest render has shown the change as pending, so React must render even if the query's state is the same.
      this.view.state = { ...this.view.state };
    }
    this.copyState();
  }

  /**
   * @private
   * @returns {void}
   */
  open() {
    if (!this.source) return;
    /** @type {{ query(topics: Topics, options: QueryOptions, hook: Hook): SkeinQuery }} */
    const client = clientOf(this.source);
    const { topics, options } = this.latest;
    if (this.changeTo(topics, options) === "other data") this.view.forget();
    this.topicsKey = keyOf(topics);
    this.followOptions();
    /** @type {Hook["onOpen"]} */
    const onOpen = (controls) => (this.controls = controls);
    this.query = client.query(topics, this.options, { caller: "useQuery", options, component: {}, stock: false, onOpen });
    this.query.onChange(() => this.copyState());
  }

  /**
   * @private
   * @returns {void}
   */
  close() {
    this.query?.leave();
    this.query = null;
  }

  /**
   * @private
   * @returns {void}
   */
  copyState() {
    const { data, status, error } = this.query ?? noData;
    this.view.show({ data, status, error });
  }
}

const immediateChanges = 3;
const changesUntilWarning = 8;

/**
 * ChangeThrottle applies another URL at once, unless it differs in every render, as it does if it contains the time.
 * Each load would then cause a render, and each render a load. A URL that follows a text field is not slowed down
 * for long, because the render after a load repeats it.
 */
class ChangeThrottle {
  /**
   * @param {string} caller
   * @param {() => void} apply
   */
  constructor(caller, apply) {
    /** @private */
    this.caller = caller;
    /** @private */
    this.apply = apply;
    /**
     * The key of the previous render.
     * @private
     * @type {unknown}
     */
    this.key = undefined;
    /**
     * The number of changes that were applied since two renders in a row had the same key.
     * @private
     */
    this.changes = 0;
    /**
     * @private
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
  }

  /**
   * The key stands for the arguments of a render, and differs says whether they have yet to be applied.
   * @type {(key: unknown, differs: boolean) => void}
   */
  rendered(key, differs) {
    if (key === this.key) this.changes = 0;
    this.key = key;
    if (!differs) return this.cancel();
    if (this.changes < immediateChanges) return this.applyNow();
    this.timer ??= setTimeout(() => this.applyNow(), Math.min(250 * 2 ** (this.changes - immediateChanges), 30_000));
  }

  /** @returns {void} */
  cancel() {
    clearTimeout(this.timer);
    this.timer = undefined;
  }

  /**
   * @private
   * @returns {void}
   */
  applyNow() {
    this.cancel();
    if (++this.changes === changesUntilWarning) {
      const advice = "compute values such as the current time outside the render";
      console.warn(`${this.caller}: the URL or the topics differ in every render, so loads are slowed down; ${advice}`);
    }
    this.apply();
  }
}

/**
 * keyOf returns a text that is equal for the same topics in any order.
 * @type {(topics: Topics) => string}
 */
const keyOf = (topics) => JSON.stringify([...new Set([topics].flat())].sort());

/** @type {(options: { params?: object }) => object} */
const currentParams = ({ params }) => (typeof params === "function" ? params() : params) ?? {};

/** @type {(load: ListOptions["load"]) => string | undefined} */
const urlOf = (load) => (typeof load === "string" ? load : Object(load).href);

/**
 * optionsOf returns options that follow the latest render.
 * @type {(member: Member) => JoinOptions}
 */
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
