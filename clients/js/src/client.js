import { usualTimeLimit, within } from "./base/callback.js";
import { currentParams, warnOfSimilarEvent, warnOfUnknown } from "./base/options.js";
import { checkJSON } from "./channel/message.js";
import { subscribe } from "./channel/screen.js";
import { ChannelClient, Client, isSocket } from "./channel-client.js";
import { checkStartOptions } from "./live/initial-data.js";
import { LiveList, checkListOptions, handleOfList, initialItems } from "./live/list.js";
import { checkLoadOptions } from "./live/load.js";
import { LiveQuery, checkedTopics, handleOfQuery } from "./live/query.js";
import { Item, checkStore, writesOf } from "./store/item.js";
import { keyScanOf } from "./store/key-scan.js";
import { oldTopics } from "./store/old-pages.js";
import { ChannelStore, prefixOfUser } from "./store/store.js";
import { storedTopics, takeFailedWrites } from "./store/stored-messages.js";
import { adoptSocket } from "./transport/phoenix-socket.js";
import { WebSocketWire } from "./transport/websocket.js";

/** @import * as api from "../index.js" */
/** @import { Socket } from "../phoenix.js" */
/** @import { Hook } from "./channel/screen.js" */
/** @typedef {api.RenderedData<unknown>} Rendered */

/** SkeinClient adds lists, queries, stores and the sockets of phoenix.js. index.d.ts describes it. */
export class SkeinClient extends ChannelClient {
  /**
   * @param {string | Socket} url
   * @param {api.ClientOptions} options
   */
  constructor(url, options = {}) {
    const client = new FullClient(url, options);
    super(url, options, client);
    this.list = client.list.bind(client);
    this.query = client.query.bind(client);

    // The hooks ask for the user before they have a query or a list. This is no part of the API. The object is
    // frozen, so that a Proxy of Vue returns it as it is, which a constant property demands.
    /** @type {import("./login/rendered-for.js").Viewer} */
    const viewer = {
      mayShowDataOf: (owner) => client.connection.identity.mayShowDataOf(owner),
      watch: (listener) => client.onUserNews(listener),
    };
    Object.defineProperty(this, "viewer", { value: Object.freeze(viewer) });
  }

  /**
   * initialItems lets useList render on a server, where it may have no client. It is no part of the API.
   * @type {typeof initialItems}
   */
  static initialItems(topic, options) {
    return initialItems(topic, options);
  }
}

/** FullClient is the state of a SkeinClient. */
class FullClient extends Client {
  /**
   * @param {string | Socket} url
   * @param {api.ClientOptions} options
   */
  constructor(url, options) {
    const { prefix = "skein", store } = options;
    if (store) checkStore("SkeinClient", store);
    super("SkeinClient", options, () => wireFor(url, options));
    this.store = store;
    this.prefix = prefix;
    if (store && this.expectedUser !== null) this.sendStoredOnOpen(store, this.expectedUser);
  }

  /** @type {(store: api.Store, user: string) => void} */
  sendStoredOnOpen(store, user) {
    const { connection, prefix } = this;
    const keyScan = keyScanOf(connection, store, connection.report);
    const own = prefixOfUser(prefix, user);
    connection.onOpen = async () => {
      for (const channel of connection.channels) channel.store?.reload();
      const sending = this.sendStored(store, own, []).catch(connection.report);
      const indexed = within(usualTimeLimit, "", sending).catch(() => {});
      keyScan.follow(indexed);
      await indexed;
      await keyScan.update();
      if (keyScan.keys.length > 0) await this.sendStored(store, own, keyScan.keys).catch(connection.report);
    };
  }

  /**
   * sendStored opens each topic that has messages under a prefix. It stays open until they have replies.
   * @type {(store: api.Store, prefix: string, listed: string[]) => Promise<void>}
   */
  async sendStored(store, prefix, listed) {
    const { report } = this.connection;
    const oldList = new Item(store, `${prefix}:topics`, report);
    const lists = await Promise.all([oldTopics(oldList), storedTopics(store, prefix, report, listed)]);
    const topics = new Map(lists.flatMap((list) => [...list]));
    for (const [name, params] of topics) {
      if (!this.closed && !this.topics.has(name)) this.join(name, { params }).leave();
    }
  }

  /** @type {Client["addStore"]} */
  addStore({ channel }, ofHook, reportToHook) {
    const store = ofHook ?? this.store;
    const report = ofHook && reportToHook ? reportToHook : this.connection.report;
    if (store && !channel.wanted) channel.store ??= new ChannelStore(channel, store, { prefix: this.prefix, report });
  }

  /**
   * watchUser guards the data of a hidden hook. Unlike a visible one, it can reappear in front of the next user, so
   * a doubt is enough to drop it.
   * @type {(login: import("./login/logins.js").Login | null, forget: () => void) => (() => void) | null}
   */
  watchUser(login, forget) {
    const { identity } = this.connection;
    const isSameUser = () => login !== null && !this.closed && identity.isStillLoggedIn(login);
    if (!isSameUser()) return null;

    return this.onUserNews(() => {
      if (!isSameUser()) forget();
    });
  }

  /**
   * onUserNews calls a listener whenever the user may have changed, and returns a function that ends that.
   * @type {(listener: () => void) => () => void}
   */
  onUserNews(listener) {
    const { connector, userListeners } = this.connection;
    const subscriptions = [subscribe(userListeners, listener), subscribe(connector.listeners, listener)];
    return () => subscriptions.forEach((end) => end());
  }

  /** @type {(name: string, options: api.ListOptions & Rendered, hook?: Hook) => api.SkeinList} */
  list(name, options, hook) {
    warnOfUnknown(hook?.caller ?? "list", hook?.options ?? options);
    checkListOptions(name, options ?? {});
    const list = new LiveList(this.connection, name, hook ? options : { ...options }, (joinOptions) => {
      const screen = this.addScreen(name, joinOptions, hook);
      screen.onUnheard = (event) => warnOfSimilarEvent(`list "${name}"`, event, options.event);
      return screen;
    });
    hook?.onOpen?.({
      showOptions() {
        checkLoadOptions(`list "${name}"`, options, "the items");
        list.optionsChanged();
      },
      change: () => list.routeChanged(),
      watchUser: (forget) => this.watchUser(list.loginOfData, forget),
    });
    return handleOfList(list);
  }

  /** @type {(topics: api.Topics, options: api.QueryOptions & Rendered, hook?: Hook) => api.SkeinQuery} */
  query(topics, options, hook) {
    const names = checkedTopics(topics);
    warnOfUnknown(hook?.caller ?? "query", hook?.options ?? options);
    checkLoadOptions(`query "${names}"`, options ?? {}, "JSON");
    checkStartOptions(`query "${names}"`, options);
    checkJSON([options.params], `query "${names}": a parameter`);
    if (this.closed && !hook) throw new Error(`query "${names}": the client is closed; create a new one`);
    const query = new LiveQuery(this.connection, names, hook ? options : { ...options }, (name, joinOptions) => {
      return this.addScreen(name, joinOptions, hook && { ...hook, component: {} });
    });
    hook?.onOpen?.({
      showOptions() {
        checkLoadOptions(`query "${names}"`, options, "JSON");
        query.updateSoon();
      },
      change: (changes) => query.change(changes),
      watchUser: (forget) => this.watchUser(query.loginOfData, forget),
    });
    return handleOfQuery(query);
  }

  /**
   * confirmWrites waits for the last writes. It rejects if the next client would miss an unsent message, or find one
   * that was cancelled.
   * @type {(closings: Promise<number>[]) => Promise<void>}
   */
  async confirmWrites(closings) {
    const { prefix, store } = this;
    await Promise.resolve(); // a listener that has called close returns first, and its cursor is among the writes

    const writes = store && within(usualTimeLimit, "close: the store", writesOf(store));
    const [lost] = await Promise.all([Promise.all(closings), writes]);

    const failedWrites = store ? takeFailedWrites(store, prefix) : 0;
    if (failedWrites > 0 || lost.some((count) => count > 0)) {
      throw new Error("close: the client is closed, but the store has failed to save or to remove an unsent message");
    }
  }
}

/** @type {(url: string | Socket, options: api.ClientOptions) => import("./connection/wire.js").Wire} */
function wireFor(url, options) {
  if (!isSocket(url)) return new WebSocketWire("SkeinClient", String(url), options);
  if (options.transport || options.heartbeatIntervalMs) {
    throw new TypeError("SkeinClient: pass transport and heartbeatIntervalMs to the Socket instead");
  }
  const wire = adoptSocket(url);
  if (options.params) wire.addParams(() => currentParams(options.params));
  return wire;
}
