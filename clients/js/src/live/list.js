import { describeThrown, guarded } from "../base/callback.js";
import { now } from "../base/clock.js";
import { returnableFromEffect } from "../base/effect.js";
import { soon } from "../base/microtask.js";
import { warnOfNoHistory, warnOfUnknownField } from "../base/options.js";
import { failure, jsonIn, urlIn, withoutQuery } from "../base/request.js";
import { handleOf, subscribe } from "../channel/screen.js";
import { anotherUser } from "../login/admission.js";
import { ownerOf } from "../login/rendered-for.js";
import { EarlyGate } from "./early-gate.js";
import { checkStartOptions } from "./initial-data.js";
import { ListRefetchRules } from "./list-refetch.js";
import { changesOf, checkLoadOptions, comparableText, refreshOf, reporterOf, runLoad } from "./load.js";
import { byId, orderOf } from "./order.js";
import { Refetcher } from "./refetcher.js";
import { refusalAfter } from "./refusal.js";
import { Reloads } from "./reloads.js";
import { Rows, rowOf } from "./rows.js";
import { StatusReporter, catchingUp, notConnected, rejectionOf } from "./status.js";

/** @import * as api from "../../index.js" */
/** @import { Connection } from "../connection/connection.js" */
/** @typedef {api.ListOptions & api.RenderedData<unknown>} Options */

// The listeners wait this long for further messages. The wait doubles during a burst, up to the longest delay.
const shortestDelay = 10;
const longestDelay = 250;
// A message that follows a call of the listeners within this time continues a burst.
const burstGap = 50;
// A list is stale once a message has waited this long for an async listener of its channel.
const toleratedHold = 250;
// A load can closely follow a deletion, and read from a replica that still has the item. So deletions that have arrived
// within this time before a load are applied again on top of its result.
const replicaLag = 3000;

/**
 * checkListOptions throws for an invalid option.
 * @type {(topic: string, options: Options) => void}
 */
export function checkListOptions(topic, options) {
  const { event, sort } = options;
  if (typeof event !== "string" || event === "") {
    throw new TypeError(`list "${topic}": event must name the event whose payload is an item, such as "message"`);
  }
  checkLoadOptions(`list "${topic}"`, options, "the items");
  if (!["function", "string"].includes(typeof (sort ?? ""))) {
    throw new TypeError(`list "${topic}": sort must be a function, or the name of a field such as "-created_at"`);
  }
  checkStartOptions(`list "${topic}"`, options);
}

/**
 * initialRows returns the rows of the option initialData. It throws unless the data is what a load may return.
 * @type {(topic: string, data: unknown) => import("./rows.js").Row[]}
 */
function initialRows(topic, data) {
  const source = `initialData of "${topic}"`;
  if (!Array.isArray(data)) throw new TypeError(`${source}: it must be an array; pass [] for an empty list`);

  return Array.from(data, (item) => rowOf(item, source));
}

/**
 * initialItems returns the items with which a list would begin.
 * @type {(topic: string, options: Pick<Options, "initialData" | "sort">) => unknown[]}
 */
export function initialItems(topic, { initialData, sort }) {
  const rows = new Rows();
  rows.replace(initialRows(topic, initialData));
  try {
    rows.sort(orderOf(sort), { anew: true });
  } catch {
    rows.sort(byId, { anew: true }); // the list itself reports the error
  }
  return rows.items;
}

/**
 * LiveList keeps the items of a topic equal to those of the backend. It loads them from the application's route, and
 * then applies each message of the topic as a new, changed or deleted item.
 *
 * It has three kinds of load:
 * - loadInOrder is the onLoad of its channel, which calls it after the first join, after a gap and for reload. It
 *   begins after all earlier messages, and later messages wait until it has ended.
 * - loadInBackground is run by the Refetcher, for the option refresh, or to refill the list after deletions. Messages
 *   apply at once, and again on top of its result.
 * - loadEarly is for the option of that name, and the Refetcher runs it before the first join.
 *
 * Invariants:
 * - The items belong to loginOfData, and followUser drops them as soon as another user has logged in.
 * - Until a load has succeeded, the items are those of initialData whenever their owner is the user.
 * - After the first join, a load begins only while the list is live, which means joined on a connection that is known
 *   to work. That ensures that it carries the right user's cookie.
 * - The status is not stored. It follows from hasLoaded and cause.
 */
export class LiveList {
  /**
   * @param {Connection} connection
   * @param {string} topic
   * @param {Options} options can change later, because a React hook updates them after each render
   * @param {(options: api.JoinOptions) => import("../channel/screen.js").Screen} join
   */
  constructor(connection, topic, options, join) {
    const owner = ownerOf("list", options);
    this.connection = connection;
    this.options = options;

    this.rows = new Rows();
    /** The rows of initialData with their owner, until the first result of a load. */
    this.rendered = owner === null ? null : { owner, rows: initialRows(topic, options.initialData) };
    this.earlyGate = new EarlyGate(connection);
    /**
     * The sorted items that the application has last read. currentItems brings them up to date.
     * @type {readonly any[]}
     */
    this.items = [];
    /** The option sort with which those items were sorted. */
    this.sortedBy = options.sort;
    /**
     * This number grows with each loadInOrder and each change of the user. The result of a load counts only if the
     * number has not changed since its beginning.
     */
    this.loads = 0;
    /** Whether the list has items to show, from a load or from initialData. */
    this.hasLoaded = false;
    /**
     * The login to which the items belong. It is that of the latest join. Before the first join, it is the login under
     * which the list has shown initialData, or has begun its early load.
     * @type {import("../login/logins.js").Login | null}
     */
    this.loginOfData = null;

    this.reloads = new Reloads();
    /** Whether a load must begin as soon as the list is live. */
    this.owesLoad = false;
    /** Whether an attempt to connect or join has failed. */
    this.interrupted = false;
    /**
     * The error of an invalid message, until a load has made up for it.
     * @type {unknown}
     */
    this.badMessage = null;
    /**
     * The error that the option sort has thrown, until a sort succeeds.
     * @type {unknown}
     */
    this.badSort = null;
    /**
     * The error with which the route has refused, until a load succeeds.
     * @type {unknown}
     */
    this.refusal = null;
    /** Whether a message has waited too long for a listener. */
    this.isHeldBack = false;
    /**
     * The timer that sets isHeldBack. It is undefined unless a message waits for a listener.
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.holdTimer = undefined;

    /**
     * The timer of notifyLater. It is undefined unless a change waits for it.
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
    /** The length of its latest wait. */
    this.delay = shortestDelay;
    /** When that wait ended. */
    this.notified = -Infinity;

    this.report = reporterOf(connection, options);
    /** @type {StatusReporter} */
    this.reporter = new StatusReporter(this);

    this.refetcher = new Refetcher({
      name: () => `load of "${this.channel.topic}"`,
      refresh: () => refreshOf(options),
      mayLoad: () => (this.mayLoadEarly || this.mayLoadInBackground ? "now" : "never"),
      load: (signal) => (this.hasJoined ? this.loadInBackground(signal) : this.loadEarly(signal)),
      onChange: () => {
        connection.probeIfSlept();
        this.update();
      },
      report: this.report,
    });
    this.rules = new ListRefetchRules(this.refetcher, () => options.refresh ?? Infinity);

    const { params, onRestore } = options;
    /**
     * onLoad sets hasLoaded in the microtask directly before the one in which the channel learns of the success. In
     * between, the list would seem stale, so no listener may run there.
     * @type {(signal: AbortSignal) => Promise<void>}
     */
    const onLoad = (signal) => {
      const loading = this.loadInOrder(signal);
      loading.then(() => (this.hasLoaded = true), () => {});
      return loading;
    };
    const screen = join({ params, onRestore, onLoad, onError: this.report });
    const channel = handleOf(screen);
    screen.onProgress = () => {
      this.watchHold(screen.reader.waiting);
      this.settleReloads();
    };
    screen.onChannelEvent = () => this.settleReloads();
    this.screen = screen;
    this.channel = channel;
    /** The channel's state at the latest update. */
    this.channelState = channel.state;

    const update = () => this.update();
    channel.on(options.event, (payload) => this.receive(payload));
    channel.onChange(update);
    const { connector, heartbeats } = connection;
    this.subscriptions = [connector, heartbeats].map(({ listeners }) => subscribe(listeners, update));
    this.subscriptions.push(subscribe(connection.userListeners, () => this.followUser()));

    this.followRendered();
    if (options.loadEarly) this.refetcher.request();
  }

  /**
   * The items, under the name that StatusReporter knows.
   * @returns {readonly any[]}
   */
  get data() {
    return this.currentItems();
  }

  /**
   * Whether an edge has ever confirmed the list's user, by accepting a join.
   * @returns {boolean}
   */
  get hasJoined() {
    return this.screen.reader.started;
  }

  /**
   * Whether the load of the option loadEarly may run. The load after the join takes its place, also after a failure.
   * @returns {boolean}
   */
  get mayLoadEarly() {
    const { connector, identity } = this.connection;
    const isWanted = Boolean(this.options.loadEarly) && !this.hasJoined && this.refetcher.error === null;
    const awaitsJoin = connector.state !== "closed" && ["waiting", "joining"].includes(this.channel.state);
    return isWanted && awaitsJoin && identity.mayShowEarlyData(identity.current);
  }

  /**
   * Whether a refresh or a refill may run. It must not race with a load of the channel.
   * @returns {boolean}
   */
  get mayLoadInBackground() {
    return this.isLive && this.hasLoaded && this.channel.loaded;
  }

  /**
   * Whether the channel is joined on a connection that is known to work. Otherwise the page can have missed another
   * user's login, whose cookie a load would carry.
   * @returns {boolean}
   */
  get isLive() {
    return this.channel.state === "joined" && this.connection.isOpen && !this.connection.heartbeats.awaitsProof;
  }

  /**
   * Whether the list is live, or an attempt to connect or to join is under way. Each attempt has a time limit.
   * @returns {boolean}
   */
  get mayLoadSoon() {
    const { connector, heartbeats, identity, isOpen } = this.connection;
    if (this.channel.state === "closed" || identity.hasLostLogin) return false;
    if (!isOpen) return connector.state === "connecting";
    return !heartbeats.awaitsProof && !this.screen.channel.isPausing;
  }

  /**
   * loadInOrder replaces all items. If the list is not live, it fails, and update asks for another load later.
   * @type {(signal: AbortSignal) => Promise<void>}
   */
  async loadInOrder(signal) {
    this.owesLoad = !this.isLive;
    if (this.owesLoad) throw failure(`load of "${this.channel.topic}": not connected`);

    const number = ++this.loads;
    this.reloads.loadBegan();
    this.refetcher.abort();
    const rows = await this.fetchRows(signal);

    // An outdated load must throw. If it succeeded, the channel would assume that it has overwritten newer items, and
    // would load again.
    if (signal?.aborted || number !== this.loads) throw failure("the load is outdated");

    this.rendered = null;
    this.earlyGate.discard();
    this.rows.replace(rows);
    this.rules.loaded(this.rows.count, { background: false });
    this.refetcher.reset();
    this.badMessage = this.refusal = null;
    this.notifyLater();
  }

  /**
   * loadEarly returns a function that shows its result. It needs no merge, because no message precedes the first join.
   * @type {(signal: AbortSignal) => Promise<() => void>}
   */
  async loadEarly(signal) {
    this.loginOfData ??= this.connection.identity.current;
    const passGate = this.earlyGate.loadBegins();
    const rows = await this.fetchRows(signal);

    const show = () => {
      this.loginOfData ??= this.connection.identity.current;
      this.rendered = null;
      this.rows.replace(rows);
      this.hasLoaded = true;
      this.notifyLater();
    };
    return () => passGate(show);
  }

  /**
   * loadInBackground returns a function that shows its result, merged with the messages that have arrived meanwhile.
   * @type {(signal: AbortSignal) => Promise<() => void>}
   */
  async loadInBackground(signal) {
    const { puts } = this.rows;
    const began = now();
    const rows = await this.fetchRows(signal);

    return () => {
      this.refusal = null;
      const before = this.currentItems();
      const hadMessages = this.rows.puts > puts;

      // The result may lack the latest changes, so they are set aside, and applied again on top of it.
      const changes = this.rows.takeChangesAfter(puts, began - replicaLag);
      this.rows.replace(rows);
      this.rules.loaded(this.rows.count, { background: true });
      this.rows.restore(changes);
      if (hadMessages) this.rules.planRefill(this.rows.count);

      const text = comparableText(this.currentItems());
      if (text !== null && text === comparableText(before)) this.keepItems(before);
      this.notifyLater();
    };
  }

  /**
   * keepItems replaces the loaded items by the earlier objects that equal them, so that the page does not render.
   * @type {(items: readonly any[]) => void}
   */
  keepItems(items) {
    this.rows.sorted.forEach((row, i) => (row.item = items[i]));
    this.rows.items = items.slice();
    this.items = items;
  }

  /**
   * fetchRows makes the request for each kind of load. It checks the result, and notes a refusal of the route.
   * @type {(signal: AbortSignal) => Promise<import("./rows.js").Row[]>}
   */
  async fetchRows(signal) {
    const source = withoutQuery(urlIn(this.options.load) ?? "") || `load of "${this.channel.topic}"`;
    try {
      const items = await runLoad(this.connection, this.options, signal, { expected: "a JSON array", read: arrayIn });
      if (items === null) throw failure(`${source}: the result is not an array but null; return [] for an empty list`);
      if (!Array.isArray(items)) throw failure(`${source}: the result is not an array`);
      return Array.from(items, (item) => rowOf(item, source));
    } catch (error) {
      if (!signal?.aborted) this.refusal = refusalAfter(this.refusal, error);
      throw error;
    }
  }

  /**
   * reload loads again at the application's request, and returns to a closed channel. Its promise resolves when that
   * load has ended, or cannot begin.
   * @type {(argument?: Pick<Partial<api.ListOptions>, "load">) => Promise<boolean>}
   */
  reload(argument) {
    const { load } = changesOf("list.reload", argument);
    if (load !== undefined) {
      checkLoadOptions("list.reload", { load }, "the items");
      this.options.load = load;
      this.routeChanged();
    }

    this.screen.rejoinUnlessRefused();
    const ended = this.reloads.add();
    this.channel.reload();
    this.updateSoon();

    // The listeners do not wait for further messages, because the caller expects the page to show the result.
    return ended.then((succeeded) => {
      this.reporter.notify();
      return succeeded;
    });
  }

  /**
   * routeChanged forgets the items that the list has yet to show, because they are those of the previous route.
   * @returns {void}
   */
  routeChanged() {
    if (!this.hasLoaded) this.rendered = null;
    this.earlyGate.discard();
  }

  /**
   * settleReloads resolves the promises of reload that have nothing more to wait for.
   * @returns {void}
   */
  settleReloads() {
    const { call, unfinished } = this.screen.reader.onLoad;
    if (call === null) this.reloads.loadEnded({ succeeded: !unfinished });
    if (!this.mayLoadSoon) this.reloads.noLoadCanBegin();
  }

  /**
   * receive applies the item in a message, and asks for a load where the message alone is not enough.
   * @type {(payload: unknown) => void}
   */
  receive(payload) {
    const { channel, rows, rules } = this;
    const row = this.rowOfMessage(payload);
    if (!row.item) row.deletedAt = now();

    if (rows.isOverruled(row)) {
      const isPlanned = rules.planVersionCheck();
      if (isPlanned) this.updateSoon();
    }
    if (rows.isFull && !rows.all.has(row.id)) return; // a load is due, and brings the item

    // If an item was deleted without a version, only a load can tell whether a later message brings it back.
    const isAmbiguous = rows.isAmbiguous(row);
    const { count } = rows;
    if (!isAmbiguous) rows.put(row);

    const needsLoad = isAmbiguous || rows.isFull;
    if (needsLoad && channel.loaded) channel.reload();

    if (rows.count < count) {
      const isPlanned = rules.planRefill(rows.count);
      if (isPlanned) this.updateSoon();
    }
    if (rows.changed) this.notifyLater();
  }

  /**
   * watchHold makes the list stale while its messages wait too long behind an async listener of the same channel.
   * @type {(waiting: import("../channel/reader.js").Incoming[]) => void}
   */
  watchHold(waiting) {
    if (this.channel.loaded && waiting.some(({ event }) => event === this.options.event)) {
      this.holdTimer ??= setTimeout(() => {
        this.isHeldBack = true;
        this.reporter.notifySoon();
      }, toleratedHold);
    } else if (this.holdTimer !== undefined) {
      clearTimeout(this.holdTimer);
      this.holdTimer = undefined;
      this.isHeldBack = false;
      this.reporter.notifySoon();
    }
  }

  /**
   * rowOfMessage throws for an invalid item. The channel then reports the error, and loads again.
   * @type {(payload: unknown) => import("./rows.js").Row}
   */
  rowOfMessage(payload) {
    try {
      return rowOf(payload, `"${this.options.event}" in "${this.channel.topic}"`);
    } catch (error) {
      this.badMessage ??= error;
      throw error;
    }
  }

  /**
   * currentItems returns the sorted items. It sorts only now, when somebody needs them, and returns the same array for
   * as long as they are the same. If the option sort throws, the items are in the order of their ids.
   * @returns {readonly any[]}
   */
  currentItems() {
    const { rows, badSort, items } = this;
    const { sort } = this.options;
    const { changed } = rows;
    if (!changed && sort === this.sortedBy) return items;

    try {
      rows.sort(orderOf(sort), { anew: sort !== this.sortedBy || badSort !== null });
      this.badSort = null;
    } catch (error) {
      rows.sort(byId, { anew: true });
      const problem = describeThrown(Object(error).message ?? error);
      this.badSort ??= failure(`sort of "${this.channel.topic}": ${problem}`, { cause: error });

      // The report comes once, and in a microtask, because the caller may be rendering.
      if (badSort === null) void Promise.resolve(this.badSort).then(this.report);
    }
    this.sortedBy = sort;

    const sorted = rows.items.slice(); // the application could change the array
    if (items.length === 0) guarded(this.report, () => warnOfUnknownField(this.channel.topic, sort, sorted));
    if (changed || sorted.some((item, i) => item !== items[i])) this.items = sorted;
    return this.items;
  }

  /**
   * cause returns why the items may differ from the backend's. It is also null during an undisturbed first load.
   * @returns {unknown}
   */
  cause() {
    const { channel, connection, hasLoaded } = this;
    const { connector, heartbeats } = connection;

    // While the list tries to join a closed channel again, it keeps the error of the close. Otherwise a page that calls
    // reload after each new error would do so for ever.
    const closed = this.screen.closedTopic?.channel;
    const rejection = rejectionOf(connection, [closed ? { state: "closed", error: closed.error } : channel]);
    if (rejection !== null) return rejection;

    if (channel.state !== "joined" || !connection.isOpen) {
      const isFirstAttempt = !hasLoaded && !this.interrupted && connector.state !== "closed";
      return isFirstAttempt ? null : notConnected;
    }
    if (heartbeats.awaitsProof) return notConnected;

    if (!channel.loaded) return channel.loadError ?? this.badMessage ?? (hasLoaded ? catchingUp : null);
    if (this.screen.channel.isReplaying || this.isHeldBack) return catchingUp;

    this.currentItems(); // only a sort brings badSort up to date
    return this.badSort ?? this.refetcher.error ?? this.refetcher.lag;
  }

  /**
   * optionsChanged shows the effect of a hook's new options at once.
   * @returns {void}
   */
  optionsChanged() {
    this.refetcher.update();
    this.reporter.notify();
  }

  /** @returns {void} */
  updateSoon() {
    soon(() => this.update());
  }

  /**
   * update brings the loads and the status in line with the channel and the connection.
   * @returns {void}
   */
  update() {
    const { channel, connection, channelState, screen } = this;
    const { state } = channel;
    this.followUser();

    // Items and loads from before the first join rely on the token.
    if ((this.loginOfData && !this.hasJoined) || this.mayLoadEarly) connection.identity.pinToken();
    if (state === "joined") this.loginOfData = screen.channel.login;

    const lostJoin = state === "waiting" && channelState !== "waiting";
    this.interrupted ||= lostJoin || connection.connector.state === "waiting";
    this.channelState = state;

    // A dead connection can have seemed open, so the latest load may have carried the other user's cookie.
    this.owesLoad ||= connection.identity.refusal === anotherUser;
    if (this.owesLoad && this.isLive) channel.reload();

    if (state === "joined") {
      const lacksHistory = channel.loaded && channel.cursor === null;
      if (lacksHistory) guarded(this.report, () => warnOfNoHistory(channel.topic));
      connection.heartbeats.request(screen.channel.replayMark); // its reply marks the end of the replay
    }
    if (screen.left) {
      for (const end of this.subscriptions) end();
    }

    const hasLostAccess = state === "closed" || connection.identity.hasLostLogin;
    const isLoadUnwanted = this.hasJoined ? hasLostAccess : !this.mayLoadEarly;
    if (isLoadUnwanted) this.refetcher.abort();

    this.refetcher.update();
    this.settleReloads();
    this.reporter.notifySoon();
  }

  /**
   * followUser brings the items in line with the latest news about the user.
   * @returns {void}
   */
  followUser() {
    this.dropItemsOfOtherUser();
    this.followRendered();
    this.earlyGate.update();
  }

  /**
   * followRendered shows the rows of initialData while their owner is the user, and hides them otherwise.
   * @returns {void}
   */
  followRendered() {
    const { connection: { identity }, rendered } = this;
    if (!rendered) return;

    const mayShow = identity.mayShowDataOf(rendered.owner);
    if (mayShow) this.loginOfData ??= identity.current;
    if (mayShow === this.hasLoaded) return;

    // The list gets a copy, because messages change its rows, and the next user must not see those changes.
    this.rows = new Rows();
    if (mayShow) this.rows.replace(rendered.rows.map((row) => ({ ...row })));
    this.items = [];
    this.hasLoaded = mayShow;
    this.reporter.notifySoon();
  }

  /**
   * dropItemsOfOtherUser drops the items if another user has logged in. Items from before the first join fall under a
   * stricter rule, because no edge has confirmed their user.
   * @returns {void}
   */
  dropItemsOfOtherUser() {
    const { connection: { identity }, loginOfData } = this;
    if (!loginOfData) return;

    const mustForget = this.hasJoined ? identity.mustForget(loginOfData) : !identity.mayShowEarlyData(loginOfData);
    if (!mustForget) return;

    this.loginOfData = null;
    this.rows = new Rows();
    this.items = [];
    this.hasLoaded = false;
    this.refusal = null;

    this.loads++; // a running load is outdated
    this.earlyGate.discard();
    this.refetcher.reset();
    this.reporter.notifySoon();
  }

  /**
   * notifyLater combines the changes of a burst into few calls of the listeners, because each call can render the whole
   * list. It uses a timer, because a hidden tab has no animation frames.
   * @returns {void}
   */
  notifyLater() {
    if (this.timer !== undefined) return;

    const isBurst = now() - this.notified < burstGap;
    this.delay = isBurst ? Math.min(2 * this.delay, longestDelay) : shortestDelay;
    this.timer = setTimeout(() => {
      this.timer = undefined;
      this.reporter.notify();
      this.notified = now();
    }, this.delay);
  }

  /** @type {(options?: { discard?: boolean }) => void} */
  leave(options) {
    this.reporter.close();
    clearTimeout(this.holdTimer);
    clearTimeout(this.timer);
    this.channel.leave(options);
    this.update();
  }
}

/**
 * arrayIn returns the array in a JSON text, or undefined. It also lets null pass, which gets an error of its own,
 * because Go encodes an empty slice that way.
 * @type {(text: string) => unknown[] | null | undefined}
 */
function arrayIn(text) {
  const value = jsonIn(text);
  return Array.isArray(value) || value === null ? value : undefined;
}

/**
 * handleOfList returns what the application gets of a list. It has only closures, like the handle of a channel.
 * @type {(list: LiveList) => api.SkeinList}
 */
export function handleOfList(list) {
  return {
    channel: list.channel,
    get items() {
      return list.currentItems();
    },
    get status() {
      return list.reporter.status;
    },
    get error() {
      return list.reporter.error;
    },
    onChange: (listener) => list.reporter.onChange(listener),
    reload: (changes) => returnableFromEffect(list.reload(changes)),
    leave: (options) => list.leave(options),
  };
}
