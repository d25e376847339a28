// One client of a driver, with its network, and all that it has reported.

import assert from "node:assert/strict";
import { sign } from "../phoenixjs/lib/signed.mjs";
import { Screen } from "./screen.mjs";

const loadLimit = 10_000; // the shortest time limit of onLoad, in milliseconds

let clients = 0;
let tokens = 0;

/** issue returns a token that is unlike any other. */
export function issue(user, seconds = 3600) {
  const now = Math.floor(Date.now() / 1000);
  return sign({ sub: user, iat: now, exp: now + seconds, jti: String(++tokens) });
}

export class App {
  events = [];
  outcomes = new Map();
  screens = new Map();
  /** token, load and write answer the calls of the client. They can throw, or return a promise. */
  token = () => issue(this.user);
  load = () => null;
  write = () => null; // only with ask_store
  /** stuck receives the id of each message that the client reports to keep failing. */
  stuck = () => {};
  #created = performance.now();

  /**
   * With named, the app gives the name of its user to connect, and with expects to create. With cookies, it has
   * no tokens. Further options are fields of the command create.
   */
  constructor(scene, network, options) {
    const { driver = scene.driver, user = "ada", named = false, expects = false, cookies = false, ...others } = options;
    const { mount = cookies ? "/cookie" : "/socket", transport = "websocket", heartbeat = 30_000, store = null, ...fields } = others;
    Object.assign(this, { scene, network, driver, user, named, store, name: `c${++clients}` });
    Object.assign(fields, expects && { expected_user: user }, cookies && { tokens: false });
    if (cookies) network.cookie = () => this.user;
    driver.listen(this.name, (event) => this.#note(event));
    this.do("create", { url: network.url + mount, transport, heartbeat_ms: heartbeat, store, shared: scene.shared, ...fields });
  }

  do(command, fields) {
    this.driver.write({ do: command, client: this.name, ...fields });
  }

  #note(event) {
    this.events.push(event);
    if (event.event === "sent" || event.event === "failed") this.outcomes.set(event.id, event);
    else if (event.request !== undefined) this.#answer(event);
    else if (event.event === "store") this.#keep(event);
    else if (event.stuck) this.stuck(event.stuck.id);
  }

  #keep({ key, value }) {
    if (value === null) delete this.store[key];
    else this.store[key] = value;
  }

  async #call(event) {
    const screen = this.screens.get(event.screen);
    if (event.event === "message") return screen.handle(event.payload.id);
    if (event.event !== "store") return (screen ?? this)[event.event](event.topic);
    await this.write(event);
    this.#keep(event);
  }

  async #answer(event) {
    const { request } = event;
    try {
      this.do("answer", { request, value: (await this.#call(event)) ?? null });
    } catch (error) {
      this.do("answer", { request, error: error.message });
    }
  }

  connect() {
    this.do("connect", this.named ? { user: this.user } : {});
  }

  /** logIn disconnects, and connects at once as this user. */
  logIn(user) {
    this.disconnect();
    this.user = user;
    this.connect();
  }

  device(state) {
    this.do("device", { state });
  }

  disconnect() {
    this.do("disconnect");
  }

  /** open begins to join a topic, and lets the store keep its cursor. */
  open(topic, fields) {
    this.do("join", { topic, params: {}, store_cursor: true, ...fields });
  }

  /** screen begins to join a topic for a further screen. */
  screen(topic, fields) {
    const screen = new Screen(this, topic, `s${this.screens.size + 1}`);
    this.screens.set(screen.name, screen);
    this.open(topic, { screen: screen.name, ...fields });
    return screen;
  }

  async join(...topics) {
    topics.forEach((topic) => this.open(topic));
    for (const topic of topics) await this.reports("joined", topic);
    return this;
  }

  /** leave also gives up the unsent messages. */
  leave(topic) {
    this.do("leave", { topic, discard: true });
  }

  /** send takes ids, or payloads. */
  send(topic, ...messages) {
    for (const message of messages) this.do("send", { topic, payload: typeof message === "string" ? { id: message } : message });
  }

  /** caughtUp waits until the client has had all earlier commands. It needs no network. */
  async caughtUp() {
    const topic = this.scene.topic("plain");
    this.open(topic);
    this.send(topic, topic);
    this.leave(topic);
    await this.outcome(topic);
  }

  all(kind, topic) {
    return this.events.filter((event) => event.event === kind && (topic === undefined || event.topic === topic));
  }

  ids(topic) {
    return this.all("message", topic).map(({ payload }) => payload.id);
  }

  stores(text) {
    return Object.values(this.store).some((value) => value.includes(text));
  }

  reports(kind, topic, count = 1) {
    return this.scene.until(`the client must report "${kind}" ${count} times`, () => this.all(kind, topic).length >= count);
  }

  /**
   * loadedOnce checks that a screen, or else the app's only channel, has had one load. On a slow machine, a call on a
   * shared channel can run out of time. Each repetition then needs that time and an error, and none follows a success.
   */
  loadedOnce(complaint, screen) {
    const events = this.events.filter((event) => !screen || event.screen === screen.name);
    const loads = events.filter(({ event }) => event === "load");
    const success = events.findIndex(({ loaded }) => loaded); // only with the feature status
    const early = loads.slice(1).filter((load) => success < 0 || events.indexOf(load) < success);
    const limits = this.scene.shared ? Math.floor((performance.now() - this.#created) / loadLimit) : 0;
    assert.equal(loads.length, 1 + Math.min(early.length, limits, this.all("error").length), complaint);
  }

  complains(text) {
    return this.scene.until(`onError must receive "${text}"`, () => this.all("error").some((error) => error.text.includes(text)));
  }

  refusals() {
    return this.all("error").map(({ refusal }) => refusal).filter(Boolean);
  }

  isRefused(reason) {
    return this.scene.until(`onError must receive the refusal "${reason}"`, () => this.refusals().includes(reason));
  }

  /** rejoins runs an interruption, and waits for the next join. */
  async rejoins(topic, interrupt) {
    const joins = this.all("joined", topic).length;
    await interrupt();
    await this.scene.until("the client must join again", () => this.all("joined", topic).length > joins);
  }

  /** receives checks all messages of a topic. A further message proves that no other one is on its way. */
  async receives(topic, ids) {
    const end = `end-${this.name}-${this.events.length}`;
    await this.scene.stage.publish(topic, end);
    await this.scene.until("the client must receive a new message", () => this.ids(topic).includes(end));
    assert.deepEqual(this.ids(topic).filter((id) => !id.startsWith("end-")), ids, `the client must receive [${ids}], but it received [${this.ids(topic)}]`);
  }

  async outcome(id) {
    await this.scene.until(`the send of "${id}" must settle`, () => this.outcomes.has(id));
    return this.outcomes.get(id);
  }

  async succeeds(...ids) {
    for (const id of ids) {
      const { event, reason } = await this.outcome(id);
      assert.ok(event === "sent", `the send of "${id}" must succeed, but it failed with "${reason}"`);
    }
  }

  async fails(id, expected) {
    const { event, reason } = await this.outcome(id);
    assert.ok(reason === expected, `the send of "${id}" must fail with "${expected}", but ${event === "sent" ? "it succeeded" : `the reason is "${reason}"`}`);
  }
}
