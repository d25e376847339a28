import { anotherUser } from "./admission.js";
import { callListener } from "./callback.js";
import { now } from "./clock.js";
import { warnOfNoHistory, warnOfUnknownField } from "./options.js";
import { byId, orderOf } from "./order.js";
import { failure, jsonIn, requestFresh, urlIn, withoutQuery } from "./request.js";
import { Rows, rowOf } from "./rows.js";
import { subscribe } from "./screen.js";

/** @import * as api from "../index.js" */
/** @import { Connection } from "./connection.js" */

// Listeners wait for further messages, and longer while those keep coming. A hidden tab has timers, but no frames.
const shortestDelay = 10;
const longestDelay = 250;
const burstGap = 50; // a message that follows the listeners within this time continues a burst

/** @type {(topic: string, options: api.ListOptions) => void} */
export function checkListOptions(topic, { event, load, sort }) {
  if (typeof event !== "string" || event === "") {
    throw new TypeError(`list "${topic}": event must name the event whose payload is an item, such as "message"`);
  }
  if (typeof load !== "function" && !urlIn(load)) {
    throw new TypeError(`list "${topic}": load must be a URL, or a function that returns the items`);
  }
  if (!["function", "string"].includes(typeof (sort ?? ""))) {
    throw new TypeError(`list "${topic}": sort must be a function, or the name of a field such as "-created_at"`);
  }
}

/**
 * LiveList keeps the items of a topic equal to those of the backend. It relies on the promises of
 * join: a load begins after all earlier messages, and later ones wait until it has ended.
 */
export class LiveList {
  /**
   * @param {Connection} connection
   * @param {api.ListOptions} options those of a hook follow its renders
   * @param {(options: api.JoinOptions) => { channel: api.SkeinChannel, replayMark: () => number }} join
   */
  constructor(connection, options, join) {
    this.connection = connection;
    this.options = options;
    this.rows = new Rows();
    this.items = /** @type {readonly any[]} */ ([]);
    this.sortedBy = options.sort;
    this.loads = 0;
    this.hasLoaded = false;
    this.hasJoined = false;
    this.owesLoad = false; // it begins as soon as the list is live
    this.interrupted = false; // an attempt to connect or join has failed
    this.badMessage = /** @type {unknown} */ (null); // its error, until a load has made up for it
    this.badSort = /** @type {unknown} */ (null);
    this.problem = /** @type {api.ListError | null} */ (null); // the latest one, which keeps its identity

    this.listeners = /** @type {Set<{ listener: () => unknown, seen: unknown[] }>} */ (new Set());
    this.timer = /** @type {ReturnType<typeof setTimeout> | undefined} */ (undefined);
    this.delay = shortestDelay;
    this.notified = -Infinity;

    /** @type {(error: unknown) => void} */
    this.report = (error) => callListener(connection.report, () => (options.onError ?? connection.report)(error));
    const { params, onRestore } = options;
    /** @type {(signal: AbortSignal) => Promise<void>} The channel learns of a success in the very next microtask. */
    const onLoad = (signal) => {
      const loading = this.load(signal);
      loading.then(() => (this.hasLoaded = true), () => {});
      return loading;
    };
    const { channel, replayMark } = join({ params, onRestore, onLoad, onError: this.report, storeCursor: false });
    this.channel = channel;
    this.channelState = channel.state;
    this.replayMark = replayMark;
    const update = () => this.update();
    channel.on(options.event, (payload) => this.receive(payload));
    channel.onChange(update);
    this.subscriptions = [connection.connector, connection.echo].map(({ listeners }) => subscribe(listeners, update));
  }

  /** @returns {boolean} Otherwise the page can have missed another user's login, whose cookie a load would carry. */
  get isLive() {
    return this.channel.state === "joined" && this.connection.isOpen && !this.connection.echo.inDoubt;
  }

  /** @type {(signal: AbortSignal) => Promise<void>} */
  async load(signal) {
    this.owesLoad = !this.isLive;
    if (this.owesLoad) throw failure(`load of "${this.channel.topic}": not connected`);
    const { load } = this.options;
    const number = ++this.loads;
    const url = urlIn(load) ?? "";
    const items = await (typeof load === "function" ? load(signal) : this.request(url, signal));
    // If an outdated load returned, join would assume that it has overwritten newer items, and load again.
    if (signal?.aborted || number !== this.loads) throw failure("the load is outdated");
    const source = withoutQuery(url) || `load of "${this.channel.topic}"`;
    if (!Array.isArray(items)) throw failure(`${source}: the result is not an array`);
    this.rows.replace(Array.from(items, (item) => rowOf(item, source)));
    this.badMessage = null;
    this.notifyLater();
  }

  /** @type {(url: string, signal?: AbortSignal) => Promise<unknown[]>} */
  request(url, signal) {
    return requestFresh(url, { signal }, "a JSON array", arrayIn).catch((error) => {
      if (error.status === 401) this.connection.authenticator?.confirmLogin();
      throw error;
    });
  }

  /** @type {(payload: unknown) => void} */
  receive(payload) {
    const { channel, rows } = this;
    const row = this.rowOfMessage(payload);
    if (rows.isFull && !rows.all.has(row.id)) return; // a load is due, and brings it
    const ambiguous = rows.isAmbiguous(row);
    if (!ambiguous) rows.put(row);
    if ((ambiguous || rows.isFull) && channel.loaded) channel.reload();
    if (rows.changed) this.notifyLater();
  }

  /** @type {(payload: unknown) => import("./rows.js").Row} After an exception, join reports it and loads again. */
  rowOfMessage(payload) {
    try {
      return rowOf(payload, `"${this.options.event}" in "${this.channel.topic}"`);
    } catch (error) {
      this.badMessage ??= error;
      throw error;
    }
  }

  /** @returns {readonly any[]} sorts only when somebody needs the items */
  currentItems() {
    const { rows, options: { sort }, badSort, items } = this;
    const { changed } = rows;
    if (!changed && sort === this.sortedBy) return items;
    try {
      rows.sort(orderOf(sort), { anew: sort !== this.sortedBy || badSort !== null });
      this.badSort = null;
    } catch (error) {
      rows.sort(byId, { anew: true });
      this.badSort ??= failure(`sort of "${this.channel.topic}": ${Object(error).message ?? error}`, { cause: error });
      if (badSort === null) void Promise.resolve(this.badSort).then(this.report);
    }
    this.sortedBy = sort;
    const sorted = rows.sorted.map(({ item }) => item);
    if (items.length === 0) warnOfUnknownField(this.channel.topic, sort, sorted);
    if (changed || sorted.some((item, i) => item !== items[i])) this.items = sorted;
    return this.items;
  }

  /** @returns {unknown} why the items may differ from the backend's; null also during an undisturbed first load */
  cause() {
    const { channel, connection, hasLoaded } = this;
    const { admission, connector, echo } = connection;
    if (channel.state === "closed") return channel.error?.reason ? channel.error : "channel closed";
    if (admission.refusal !== null) return admission.refusal;
    if (channel.error && connection.isOpen) return channel.error.reason ? channel.error : "rejected";
    if (channel.state !== "joined" || !connection.isOpen) {
      return hasLoaded || this.interrupted || connector.state === "closed" ? "not connected" : null;
    }
    if (echo.inDoubt) return "not connected";
    if (!channel.loaded) return channel.loadError ?? this.badMessage ?? (hasLoaded ? "catching up" : null);
    if (echo.replied <= this.replayMark()) return "catching up";
    this.currentItems();
    return this.badSort;
  }

  /** @returns {api.ListError | null} */
  get error() {
    const cause = this.cause();
    if (cause === null) return null;
    const fields = typeof cause === "object" ? Object(cause) : {};
    const reason = String(fields.reason || fields.message || cause);
    if (reason === this.problem?.reason) return this.problem;
    this.problem = reason === fields.reason ? fields : { reason, ...(reason !== cause && { cause }) };
    return this.problem;
  }

  /** @returns {api.ListStatus} */
  get status() {
    if (!this.hasLoaded) return "loading";
    return this.cause() === null ? "current" : "stale";
  }

  /** @returns {void} follows a change of the channel or the connection */
  update() {
    const { channel, connection, channelState } = this;
    const { state, response } = channel;
    if (this.hasJoined && response === null) this.forgetUser();
    const lostJoin = state === "waiting" && channelState !== "waiting";
    this.interrupted ||= lostJoin || connection.connector.state === "waiting";
    [this.channelState, this.hasJoined] = [state, response !== null];
    this.owesLoad ||= connection.admission.refusal === anotherUser; // a dead connection can have seemed open
    if (this.owesLoad && this.isLive) channel.reload();
    if (state === "joined" && channel.loaded && channel.cursor === null) warnOfNoHistory(channel.topic);
    if (state === "joined") connection.echo.request(this.replayMark());
    if (state === "closed") for (const end of this.subscriptions) end();
    this.notifySoon(); // a page that the user leaves runs no further timer
  }

  /** @returns {void} A channel drops its response when another user has logged in, who must not see these items. */
  forgetUser() {
    [this.rows, this.items, this.hasLoaded] = [new Rows(), [], false];
    this.loads++;
  }

  /** @returns {void} */
  notifySoon() {
    void Promise.resolve().then(() => this.notify({ statusOnly: true }));
  }

  /** @returns {void} */
  notifyLater() {
    if (this.timer !== undefined) return;
    this.delay = now() - this.notified < burstGap ? Math.min(2 * this.delay, longestDelay) : shortestDelay;
    this.timer = setTimeout(() => {
      this.timer = undefined;
      this.notify({ statusOnly: false });
      this.notified = now();
    }, this.delay);
  }

  /** @type {(options: { statusOnly: boolean }) => void} calls the listeners that have yet to see something */
  notify({ statusOnly }) {
    for (const entry of [...this.listeners]) {
      const { status, error } = this;
      if (!this.listeners.has(entry)) continue;
      const hasStatus = status === entry.seen[0] && error === entry.seen[1];
      if (hasStatus && (statusOnly || this.currentItems() === entry.seen[2])) continue;
      entry.seen = [status, error, this.currentItems()];
      callListener(this.report, entry.listener);
    }
  }

  /** @type {(options?: { discard?: boolean }) => void} */
  leave(options) {
    this.listeners.clear();
    clearTimeout(this.timer);
    this.channel.leave(options);
    this.update();
  }
}

/** @type {(text: string) => unknown[] | undefined} */
function arrayIn(text) {
  const value = jsonIn(text);
  return Array.isArray(value) ? value : undefined;
}

/** @type {(list: LiveList) => api.SkeinList} has only closures, like the handle of a channel */
export function handleOfList(list) {
  return {
    channel: list.channel,
    get items() {
      return list.currentItems();
    },
    get status() {
      return list.status;
    },
    get error() {
      return list.error;
    },
    onChange(listener) {
      if (typeof listener !== "function") throw new TypeError("onChange: the listener must be a function");
      list.notifySoon();
      return subscribe(list.listeners, { listener, seen: [] });
    },
    leave: (options) => list.leave(options),
  };
}
