import { returnableFromEffect } from "../base/effect.js";
import { batched } from "../base/microtask.js";
import { warnOfSimilarEvent } from "../base/options.js";
import { failure, jsonIn } from "../base/request.js";
import { checkJSON } from "../channel/message.js";
import { isTemporary } from "../channel/outbox.js";
import { handleOf, subscribe } from "../channel/screen.js";
import { ownerOf } from "../login/rendered-for.js";
import { EarlyGate } from "./early-gate.js";
import { changesOf, checkLoadOptions, comparableText, refreshOf, reporterOf, runLoad } from "./load.js";
import { Refetcher } from "./refetcher.js";
import { refusalAfter } from "./refusal.js";
import { StatusReporter, catchingUp, notConnected, rejectionOf } from "./status.js";

/** @import * as api from "../../index.js" */
/** @import { Screen } from "../channel/screen.js" */
/** @import { Connection } from "../connection/connection.js" */
/** @import { Login } from "../login/logins.js" */
/** @typedef {api.QueryOptions & api.RenderedData<unknown>} Options */

/**
 * @typedef {object} Result is the data of a query, with what is known about its origin
 * @property {unknown} data
 * @property {string | null} text is the data as JSON, for comparisons, or null if JSON cannot describe it
 * @property {Login} login is the login under which its load began
 * @property {boolean} confirmed says whether an edge had admitted the user when its load began
 * @property {boolean} isEarly says whether it comes from the option loadEarly
 */

const changeEvent = "changed";
const anyJSON = {
  expected: "JSON",
  /** @type {(text: string, status: number) => unknown} */
  read: (text, status) => (status === 204 ? null : jsonIn(text)),
};

/** When a load that is due may begin, for each state of a query. README.md in this folder gives the reasons. */
const loadPermissions = /** @type {const} */ ({
  "left": "never",
  "disconnected": "never",
  "other login": "never",
  "early": "now",
  "unreachable": "now",
  "unconfirmed": "soon",
  "joining": "soon",
  "settled": "now",
});

/**
 * checkedTopics returns each topic once, or throws.
 * @type {(topics: unknown) => string[]}
 */
export function checkedTopics(topics) {
  const names = Array.isArray(topics) ? [...new Set(topics)] : [topics];
  if (!names.every((name) => typeof name === "string" && name !== "")) {
    throw new TypeError('query: topics must be a string such as "project:1", or an array of such strings');
  }
  checkJSON(names, "query: a topic");
  return names;
}

/**
 * deniesAccess reports whether a rejected join is a decision about this user. An outage or a change of keys is not: it
 * hits all pages at once, and they must not all load.
 * @type {(rejection: api.SkeinChannel["error"]) => boolean}
 */
function deniesAccess(rejection) {
  if (!rejection) return false;

  const { reason, retry_after_ms: pause } = Object(rejection);
  return !isTemporary(reason) && pause === undefined && reason !== "token invalid" && reason !== "join crashed";
}

/**
 * renderedData returns the option initialData with its owner, or null if there is none that anybody may see.
 * @param {Options} options
 */
function renderedData(options) {
  const owner = ownerOf("query", options);
  const data = options.initialData;
  return owner === null ? null : { owner, data, text: comparableText(data) };
}

/**
 * LiveQuery keeps the result of a load fresh: it loads again when one of its topics has the event "changed", or a gap.
 * Its Refetcher knows when a load is due, its state says whether that load may begin, and its cause says why the data
 * may be wrong. README.md in this folder has a table of the states, and one of the causes.
 *
 * Invariants:
 * - The result belongs to result.login, and followUser drops it as soon as another user has logged in.
 * - The data of initialData is no result. It takes the place of the first one whenever its owner is the user.
 * - A query also loads without a connection, but only an edge can confirm whose cookie the page has. Such a result is
 *   never current, and is loaded again after the next connect.
 * - After an invalidation, the result is stale until a load that began later has succeeded.
 */
export class LiveQuery {
  /**
   * @param {Connection} connection
   * @param {string[]} topics
   * @param {Options} options can change later, because a React hook updates them after each render
   * @param {(topic: string, options: api.JoinOptions) => Screen} join joins a topic, and returns the query's share of
   *   its channel
   */
  constructor(connection, topics, options, join) {
    /** @private */
    this.connection = connection;
    /** @private */
    this.options = options;
    /** @private */
    this.join = join;
    /**
     * The screen of each topic, with its handle.
     * @private
     * @type {Map<string, { screen: Screen, channel: api.SkeinChannel }>}
     */
    this.joins = new Map();
    /**
     * The latest result that was shown, or null.
     * @private
     * @type {Result | null}
     */
    this.result = null;
    /**
     * The option initialData with its owner, until the first result.
     * @private
     */
    this.rendered = renderedData(options);
    /** @private */
    this.earlyGate = new EarlyGate(connection);
    /**
     * The load of the option loadEarly is "due" until it begins, and "done" from its success until the next load.
     * @private
     * @type {"due" | "done" | "none"}
     */
    this.earlyLoad = options.loadEarly ? "due" : "none";
    /**
     * The error with which the route has refused a load, until one succeeds.
     * @type {unknown}
     */
    this.refusal = null;
    /**
     * The login for which the running and the following loads are meant.
     * @private
     */
    this.login = connection.identity.current;
    /**
     * The number of invalidations so far. These are events, such as a gap in a topic's messages, after which the result
     * is stale until a later load has succeeded.
     * @private
     */
    this.invalidations = 0;
    /**
     * That number at the beginning of the load whose result is shown. The result is stale while it is lower than
     * invalidations.
     * @private
     */
    this.repaired = 0;
    /**
     * Whether the connection was confirmed at the latest update.
     * @private
     */
    this.wasConfirmed = false;
    /**
     * Whether a load has begun without a confirmed connection, so that another load must follow once there is one.
     * @private
     */
    this.owesLoad = false;
    /**
     * Whether an attempt to connect has failed before the first result. The first load then does not wait for a
     * connection.
     * @private
     */
    this.wasInterrupted = false;
    /** @private */
    this.hasLeft = false;

    /** This function lets the events of one task, such as the two mounts of React's Strict Mode, cause one load. */
    this.updateSoon = batched(() => this.update());
    /** @readonly */
    this.report = reporterOf(connection, options);
    /**
     * @readonly
     * @type {StatusReporter}
     */
    this.reporter = new StatusReporter(this);
    /** @private */
    this.refetcher = new Refetcher({
      name: () => this.name,
      refresh: () => refreshOf(options),
      mayLoad: () => loadPermissions[this.state],
      load: (signal) => this.load(signal),
      withholdsResult: () => this.earlyGate.isShut,
      onChange: () => this.update(),
      report: (error) => {
        this.refusal = refusalAfter(this.refusal, error);
        this.report(error);
      },
    });
    /** @private */
    this.subscriptions = [
      subscribe(connection.connector.listeners, this.updateSoon),
      subscribe(connection.heartbeats.listeners, this.updateSoon),
      subscribe(connection.userListeners, () => this.followUser()),
    ];

    this.setTopics(topics);
    this.refetcher.request();
    this.updateSoon();
  }

  /** @returns {unknown} */
  get data() {
    return this.shown?.data;
  }

  /** @returns {boolean} */
  get hasLoaded() {
    return this.shown !== null;
  }

  /** @returns {Login | null} */
  get loginOfData() {
    if (this.result) return this.result.login;
    return this.hasLoaded ? this.connection.identity.current : null;
  }

  /**
   * The data that the page may see, or null. The owner of rendered data is checked at each read.
   * @private
   * @returns {Pick<Result, "data" | "text"> | null}
   */
  get shown() {
    const { connection, rendered, result } = this;
    return rendered && connection.identity.mayShowDataOf(rendered.owner) ? rendered : result;
  }

  /**
   * The state says whether a load may begin. It is derived at each read, so it cannot get out of step with the
   * connection and the channels.
   * @returns {keyof typeof loadPermissions}
   */
  get state() {
    if (this.hasLeft) return "left";
    if (this.connection.connector.state === "closed") return "disconnected";
    if (this.hasOtherLogin) return "other login";

    // A joined channel is loaded once it has called onLoad. A rejected or closed one has an error.
    const { channels, isConfirmed } = this;
    const hasAllReplies = channels.every(({ state, loaded, error }) => (state === "joined" ? loaded : error));
    if (isConfirmed && hasAllReplies) return "settled";

    // Once the usual load may begin, an early one whose result must wait for the expected user would gain nothing.
    const isUnreachable = !this.hasLoaded && this.wasInterrupted;
    const needsProof = this.connection.identity.expectedUser !== null && !isConfirmed;
    const isTooLate = needsProof && (isUnreachable || this.refetcher.hasWaited);
    if (this.earlyLoad === "due" && !isTooLate) return "early";

    if (isConfirmed) return "joining";
    return isUnreachable ? "unreachable" : "unconfirmed";
  }

  /**
   * reload applies the changes, and loads without a pause. The application may know that its user has access again, so
   * closed channels return with a new token.
   * @type {(argument?: api.QueryChanges) => Promise<boolean>}
   */
  reload(argument) {
    this.change(argument);
    if (this.hasLeft) return Promise.resolve(false);

    for (const { screen } of this.joins.values()) screen.rejoin();
    return this.refetcher.reload();
  }

  /**
   * change gives the query another route or other topics, and asks for a load. It can be called at each keystroke in a
   * search field, so unlike reload it asks for no token, and skips no pause of a rejected join.
   * @type {(argument?: api.QueryChanges) => void}
   */
  change(argument) {
    const { load, topics } = changesOf("query.reload", argument);
    const names = topics === undefined ? null : checkedTopics(topics);
    if (load !== undefined) checkLoadOptions("query.reload", { load }, "JSON");
    if (this.hasLeft) return;

    if (load !== undefined) {
      this.options.load = load;
      if (!this.hasLoaded) this.rendered = null; // it must not appear later, as the data of the new route
      this.restart();
    }
    if (names) this.setTopics(names);
    for (const { screen } of this.joins.values()) screen.reopen();

    this.skipTurns();
    this.refetcher.request();
    this.updateSoon();
  }

  /** @returns {void} */
  leave() {
    this.hasLeft = true;
    this.reporter.close();
    for (const end of this.subscriptions) end();
    for (const { channel } of this.joins.values()) channel.leave();
    this.refetcher.abort();
    this.refetcher.update();
  }

  /**
   * @private
   * @returns {string}
   */
  get name() {
    return `load of "${[...this.joins.keys()]}"`;
  }

  /**
   * @private
   * @returns {api.SkeinChannel[]}
   */
  get channels() {
    return Array.from(this.joins.values(), ({ channel }) => channel);
  }

  /**
   * Whether the server has admitted this client's user. A refused connection opens too, but gets no frame.
   * @private
   * @returns {boolean}
   */
  get isConfirmed() {
    const { heartbeats, identity, isOpen } = this.connection;
    const isAdmitted = !identity.hasLostLogin && (identity.hasFirstFrame || this.joins.size === 0);
    return isOpen && !heartbeats.awaitsProof && isAdmitted;
  }

  /**
   * Whether the page has lost its user's cookie. The server says so, or else the latest token does.
   * @private
   * @returns {boolean}
   */
  get hasOtherLogin() {
    return this.connection.identity.hasOtherLogin(this.isConfirmed);
  }

  /**
   * setTopics leaves the topics that are no longer wanted, and joins the new ones.
   * @private
   * @type {(topics: string[]) => void}
   */
  setTopics(topics) {
    for (const [topic, { channel }] of this.joins) {
      if (topics.includes(topic)) continue;
      channel.leave();
      this.joins.delete(topic);
    }
    for (const topic of topics) {
      if (!this.joins.has(topic)) this.addTopic(topic);
    }
  }

  /**
   * @private
   * @type {(topic: string) => void}
   */
  addTopic(topic) {
    const { params } = this.options;

    // The channel calls onLoad after its first join and after each gap. Pages that an edge has moved must not all load
    // at once. They reconnect without their random pause, so the load waits for as long as that pause instead.
    const onLoad = () => this.invalidate(this.connection.connector.skippedPause.lead);
    const screen = this.join(topic, { params, onLoad, onError: this.report });
    const channel = handleOf(screen);

    screen.onUnheard = (event) => warnOfSimilarEvent(`query "${topic}"`, event, changeEvent);
    channel.on(changeEvent, () => {
      this.skipTurns();

      // A change that a reconnect replays can be hours old, so the data is stale at once.
      if (screen.channel.isReplaying) return this.invalidate();

      const needsUpdate = this.refetcher.changed();
      if (needsUpdate) this.updateSoon();
    });
    this.watchAccess(channel);
    this.joins.set(topic, { screen, channel });
  }

  /**
   * watchAccess asks for a load when the user loses or regains a topic. The event "changed" is not enough, because the
   * close or the disconnect of a removed member can overtake it.
   * @private
   * @type {(channel: api.SkeinChannel) => void}
   */
  watchAccess(channel) {
    /** @type {"unknown" | "granted" | "lost"} */
    let access = channel.state === "joined" ? "granted" : "unknown";

    channel.onChange(() => {
      const isJoined = channel.state === "joined";
      // The user has lost the topic, or has regained it while the route's refusal is still shown.
      const isRemoved = access === "granted" && deniesAccess(channel.error);
      const outdatesRefusal = access === "lost" && isJoined && this.refusal !== null;
      if (channel.state === "closed" || isRemoved || outdatesRefusal) this.refetcher.changed();

      if (isJoined) access = "granted";
      else if (isRemoved) access = "lost";
      this.updateSoon();
    });
  }

  /**
   * skipTurns ends the waits that an edge has asked for after its restart. A load is due anyway, and covers their gaps.
   * @private
   * @returns {void}
   */
  skipTurns() {
    for (const { screen } of this.joins.values()) screen.reader.onLoad.hurry();
  }

  /**
   * invalidate makes the result stale at once, and asks for a load, which the delay postpones.
   * @private
   * @type {(delay?: number) => void}
   */
  invalidate(delay) {
    this.invalidations++;
    this.refetcher.changed(delay);
    this.updateSoon();
  }

  /**
   * restart follows a change of the route or the login, and forgets the failures and durations of the earlier loads. If
   * the query still has data, a refusal stays, because the page hides that data for as long as it sees the refusal.
   * @private
   * @returns {void}
   */
  restart() {
    this.invalidations++;
    this.refetcher.reset();
    this.earlyGate.discard();
    this.earlyLoad = this.options.loadEarly ? "due" : "none";
    if (!this.hasLoaded) this.refusal = null;
  }

  /**
   * followUser acts at once, so that no code can read the previous user's data after a login.
   * @private
   * @returns {void}
   */
  followUser() {
    const { identity } = this.connection;
    if (this.result && identity.mustForget(this.result.login)) this.result = null;
    this.dropUnsafeEarlyResult();

    if (this.login !== identity.current) {
      this.login = identity.current;
      this.restart();
      this.refetcher.request();
    }
    this.updateSoon();
  }

  /**
   * dropUnsafeEarlyResult drops a result from before the first join once it may be another user's.
   * @private
   * @returns {void}
   */
  dropUnsafeEarlyResult() {
    const { result } = this;
    if (result?.isEarly && !this.connection.identity.mayShowEarlyData(result.login)) this.result = null;
  }

  /**
   * load fetches the data, and returns a function that shows it. The Refetcher calls that function unless it has
   * aborted the load. The result keeps the facts from the beginning of the load, because the request was made under
   * them.
   * @private
   * @type {(signal: AbortSignal) => Promise<() => void>}
   */
  async load(signal) {
    const { connection, invalidations, isConfirmed: confirmed, login } = this;
    const isEarly = this.state === "early";
    this.earlyLoad = "none";
    this.owesLoad = !confirmed;

    this.earlyGate.discard();
    const passGate = isEarly ? this.earlyGate.loadBegins() : null;

    const data = await runLoad(connection, this.options, signal, anyJSON);

    // The usual mistakes are a missing return, and returning the Response of fetch.
    if (data === undefined || typeof Object(data).json === "function") {
      throw failure(`${this.name}: the function must return JSON, such as the result of response.json(), or null`);
    }

    const show = () => {
      const text = comparableText(data);
      this.result = { data: this.dataToShow(data, text), text, login, confirmed, isEarly };
      this.rendered = null;
      this.repaired = invalidations;

      // The route has ended its refusal, so the edge may accept the closed topics again too.
      if (this.refusal !== null) {
        for (const { screen } of this.joins.values()) screen.reopen();
      }
      this.refusal = null;
    };
    return () => {
      if (isEarly) this.earlyLoad = "done";
      if (passGate) passGate(show);
      else show();
    };
  }

  /**
   * dataToShow returns the previous object if the new data equals it, so that the page does not render. Otherwise it
   * returns a different object. The page may have modified the previous object, so both its original text and its
   * present one must match.
   * @private
   * @type {(data: unknown, text: string | null) => unknown}
   */
  dataToShow(data, text) {
    const { shown } = this;
    if (!shown || text === null) return data;

    if (text === shown.text && text === comparableText(shown.data)) return shown.data;

    // The function in load may have modified its earlier result, and returned it again. The page then needs a copy.
    return data === shown.data ? JSON.parse(text) : data;
  }

  /**
   * update brings the result, the loads and the listeners in line with the connection and the channels.
   * @private
   * @returns {void}
   */
  update() {
    if (this.hasLeft) return;

    const { connection, refetcher } = this;
    const { connector, heartbeats } = connection;
    connection.probeIfSlept();
    this.earlyGate.update();
    this.dropUnsafeEarlyResult();

    this.wasInterrupted = !this.hasLoaded && (this.wasInterrupted || connector.state === "waiting");
    if (loadPermissions[this.state] === "never") refetcher.abort();

    // A load that no edge has confirmed may have carried the other user's cookie.
    if (this.hasOtherLogin) {
      this.owesLoad = true;
      if (this.result?.confirmed === false) this.result = null;
    } else if (!this.isConfirmed) {
      connection.identity.pinToken(); // the query relies on the token until an edge confirms the user
    }

    // A newly confirmed connection repeats the load that began without one.
    if (this.isConfirmed && !this.wasConfirmed) {
      refetcher.reconnected();
      if (this.owesLoad) this.invalidate();
      this.owesLoad = false;
    }
    this.wasConfirmed = this.isConfirmed;

    // An early load must not delay the first load after the joins, so that one is requested without a pause.
    if (this.earlyLoad === "done" && this.state === "settled") refetcher.request();

    // After a join, the edge replays the events that the page has missed, and no frame marks their end. So the query
    // requests a heartbeat, whose reply arrives behind them.
    for (const { screen, channel } of this.joins.values()) {
      if (channel.state === "joined") heartbeats.request(screen.channel.replayMark);
    }

    refetcher.update();
    this.reporter.notify();
  }

  /**
   * cause returns why the data may differ from the backend's. It is also null during an undisturbed first load.
   * @returns {unknown}
   */
  cause() {
    const { channels, connection, hasLoaded, refetcher, result } = this;
    if (this.hasLeft) return "channel closed";

    const refusal = connection.identity.refusal ?? this.refusal;
    const problem = refusal ?? rejectionOf(connection, channels) ?? refetcher.error;
    if (problem !== null) return problem;

    if (!this.isConfirmed) {
      const isFirstAttempt = !hasLoaded && !this.wasInterrupted && connection.connector.state !== "closed";
      return isFirstAttempt ? null : notConnected;
    }
    if (!hasLoaded) return null;

    const isOutdated = this.repaired < this.invalidations || !result?.confirmed || this.owesLoad;
    const isJoining = [...this.joins.values()].some(({ screen, channel }) => {
      return channel.state !== "joined" || !channel.loaded || screen.channel.isReplaying;
    });
    return isOutdated || isJoining ? catchingUp : refetcher.lag;
  }
}

/**
 * handleOfQuery returns what the application gets of a query. It has only closures, like the handle of a channel.
 * @type {(query: LiveQuery) => api.SkeinQuery}
 */
export function handleOfQuery(query) {
  const { reporter } = query;
  return {
    get data() {
      return query.data;
    },
    get status() {
      return reporter.status;
    },
    get error() {
      return reporter.error;
    },
    onChange: (listener) => reporter.onChange(listener),
    reload: (changes) => returnableFromEffect(query.reload(changes)),
    leave: () => query.leave(),
  };
}
