// This file imports nothing of lists, queries, stores or phoenix.js, so that a bundler can leave them out.

import { callListener, checkFunctions, reporter } from "./base/callback.js";
import { warnOfUnknown } from "./base/options.js";
import { checkJSON } from "./channel/message.js";
import { Screen, handleOf, subscribe } from "./channel/screen.js";
import { SharedTopic } from "./channel/topic.js";
import { checkedUser } from "./login/identity.js";
import { WebSocketWire } from "./transport/websocket.js";

/** @import * as api from "../index.js" */
/** @import { Hook } from "./channel/screen.js" */

/**
 * ChannelClient has only closures, so a Proxy around it, as in reactive() of Vue, reaches no state. index.d.ts
 * describes it.
 */
export class ChannelClient {
  /**
   * @param {unknown} url
   * @param {api.ClientOptions} options
   * @param {Client} client is passed only by SkeinClient
   */
  constructor(url, options = {}, client = plainClient(url, options)) {
    const { connection } = client;
    const { connector, identity } = connection;
    Object.defineProperty(this, "state", { enumerable: true, get: () => connector.state });
    Object.defineProperty(this, "refusal", { enumerable: true, get: () => identity.refusal });
    /** @type {api.SkeinClient["onState"]} */
    this.onState = (listener) => {
      return subscribe(connector.listeners, (state) => callListener(connection.report, () => listener(state)));
    };
    this.connect = client.connect.bind(client);
    this.disconnect = () => connection.disconnect();
    this.networkAvailable = () => connector.wake(true);
    this.refreshToken = async () => connector.state !== "closed" && Boolean(await identity.tokens?.refresh());
    this.join = client.join.bind(client);
    this.close = client.close.bind(client);
  }
}

/** @type {(url: unknown, options: api.ClientOptions) => Client} */
function plainClient(url, options) {
  if (options.store) throw new TypeError("ChannelClient: the option store needs a SkeinClient");
  if (isSocket(url)) throw new TypeError("ChannelClient: a Socket of phoenix.js needs a SkeinClient");
  return new Client("ChannelClient", options, () => new WebSocketWire("ChannelClient", String(url), options));
}

/**
 * @param {unknown} url
 * @returns {url is import("../phoenix.js").Socket}
 */
export const isSocket = (url) => typeof Object(url).channel === "function";

/** Client is a connection with its topics. */
export class Client {
  /**
   * @param {string} caller names the class in warnings and errors
   * @param {api.ClientOptions} options
   * @param {() => import("./connection/wire.js").Wire} createWire
   */
  constructor(caller, options, createWire) {
    const { expectedUser, getToken, onError, param, transport } = options;
    warnOfUnknown(caller, options);
    checkFunctions(caller, { onError, transport });

    const { connection } = createWire();
    this.connection = connection;
    this.topics = /** @type {Map<string, SharedTopic>} */ (new Map());
    this.closed = false;

    if (onError) connection.report = reporter(onError);
    if (getToken !== undefined && getToken !== null) {
      connection.identity.useTokens(getToken, { caller, param, report: connection.report });
    }

    // An undefined value is refused too, because it would silently turn the check off.
    this.expectedUser = "expectedUser" in options ? checkedUser(caller, expectedUser) : null;
    if (this.expectedUser !== null) {
      const hasStore = [...connection.channels].some((channel) => channel.store);
      connection.identity.expect(this.expectedUser, { hasStore });
    }
  }

  /** @type {(user?: string | number | null) => void} */
  connect(user = null) {
    const { identity } = this.connection;
    if (this.closed) throw new Error("connect: the client is closed; create a new one");
    if (user !== null && typeof user !== "string" && typeof user !== "number") {
      throw new TypeError("connect: the user must be a string or a number, such as the id of the account");
    }
    const name = user === null ? null : String(user);
    if (identity.needsDisconnectFor(name)) this.connection.disconnect();
    identity.nameNextLogin(name);
    this.connection.whileHidden = true;
    void this.connection.connect();
  }

  /** @type {(name: string, options?: api.JoinOptions, hook?: Hook) => api.SkeinChannel} */
  join(name, options, hook) {
    return handleOf(this.addScreen(name, options, hook));
  }

  /** @type {(name: string, options?: api.JoinOptions, hook?: Hook) => Screen} */
  addScreen(name, options = {}, hook) {
    const { onLoad, onGap, onRestore, onError, params } = options;
    warnOfUnknown(hook?.caller ?? "join", hook?.options ?? options);
    if (this.closed && !hook) throw new Error(`join "${name}": the client is closed; create a new one`);
    if (typeof name !== "string" || name === "") {
      throw new TypeError('join: the topic must be a string such as "room:1"');
    }
    checkFunctions(`join "${name}"`, { onLoad, onGap, onRestore, onError });
    checkJSON([name, params], `join "${name}": the topic or a parameter`);

    const topic = this.topics.get(name) ?? this.open(name);
    const report = reporter((error) => (options.onError ?? this.connection.report)(error));
    this.addStore(topic, hook?.store, report);
    const screen = new Screen(topic, options, report, hook);
    screen.reopen = () => this.reopen(name, screen);
    topic.add(screen);
    if (this.closed) void topic.close(); // a component can mount during a logout
    return screen;
  }

  /**
   * addStore does nothing in a client without stores.
   * @type {(topic: SharedTopic, ofHook?: api.Store, reportToHook?: (error: unknown) => void) => void}
   */
  addStore() {}

  /** @type {(name: string, screen: Screen) => void} */
  reopen(name, screen) {
    if (this.closed || !screen.channel.ended) return;

    const existing = this.topics.get(name);
    const topic = existing && !existing.channel.ended ? existing : this.open(name);
    this.addStore(topic);
    topic.takeOver(screen);
  }

  /** @type {(name: string) => SharedTopic} */
  open(name) {
    const { topics } = this;
    /** @type {SharedTopic} */
    const topic = new SharedTopic(this.connection.wire, name, () => topics.get(name) === topic && topics.delete(name));
    topics.set(name, topic);
    return topic;
  }

  /** @returns {Promise<void>} */
  close() {
    const { connection } = this;
    this.closed = true;
    connection.identity.close();
    const closings = [...this.topics.values()].map((topic) => topic.close());
    connection.disconnect();

    const saved = this.confirmWrites(closings);
    saved.catch(connection.report); // for the callers that do not wait
    return saved;
  }

  /**
   * confirmWrites waits until the topics have closed, which is all that a client without stores has to wait for.
   * @type {(closings: Promise<number>[]) => Promise<void>}
   */
  async confirmWrites(closings) {
    await Promise.all(closings);
  }
}
