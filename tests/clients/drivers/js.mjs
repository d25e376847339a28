// The driver of @skein-mesh/client: of SkeinClient for an app with "shared", and otherwise of the
// functions for phoenix.js. Its arguments can name another file of the package, and a version of
// phoenix.js in tests/phoenixjs, which SkeinClient then uses too: node js.mjs [FILE [phoenix-1.7.14]].
// The variable SKEIN_PHOENIX names such a version only for the apps that need phoenix.js anyway.

import { setMaxListeners } from "node:events";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";

const [file, version] = process.argv.slice(2);
const require = createRequire(new URL("../../phoenixjs/package.json", import.meta.url));
const { reactive } = require("vue");
setMaxListeners(0);
globalThis.self ??= globalThis;
globalThis.document = Object.assign(new EventTarget(), { visibilityState: "visible" });
globalThis.window = Object.assign(new EventTarget(), { document });
globalThis.XMLHttpRequest = require("xhr2");
console.log = console.error = () => {}; // the suite causes these errors
const { LongPoll, Presence, Socket } = require(version ?? process.env.SKEIN_PHOENIX ?? "phoenix");
const { SkeinClient, authenticate, backoff, identify, persist, resume, send } = await import(file ? pathToFileURL(file) : "../../../clients/js/index.js");

const print = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const requests = new Map();
let lastRequest = 0;
let deviceState = "active";

function fire(type, target = window) {
  window.event = new Event(type);
  target.dispatchEvent(window.event);
  window.event = undefined;
}

function setVisibility(state) {
  document.visibilityState = state;
  for (const target of [document, window]) fire("visibilitychange", target);
}

const deviceStates = {
  hidden: { begin: () => setVisibility("hidden"), end: () => setVisibility("visible") },
  frozen: { begin: () => fire("pagehide"), end: () => fire("pageshow") },
  offline: { begin: () => fire("offline"), end: () => fire("online") },
};

/** App has the commands that are the same for both kinds of apps. */
class App {
  screens = reactive(new Map()); // channels must work behind a Proxy

  stuck = new Map();

  constructor({ client, transport, heartbeat_ms, store, ask_store, throwing, tokens = true }) {
    this.print = (event, fields) => print({ event, client, ...fields });
    this.wire = { transport: transport === "longpoll" ? LongPoll : require("ws"), heartbeatIntervalMs: heartbeat_ms };
    this.getToken = tokens ? () => this.ask("token") : undefined;
    this.misbehave = () => {
      if (throwing) throw new Error("the app has a bug");
    };
    this.onError = (error) => {
      const kinds = { GapError: { gap: error?.topic }, RefusedError: { refusal: error?.reason } };
      if (error?.name === "RetryError") {
        this.stuck.set(error.payload.id, error);
        kinds.RetryError = { stuck: { id: error.payload.id, topic: error.topic, reason: error.reason } };
      }
      this.print("error", { text: String(error?.message), ...kinds[error?.name] });
      this.misbehave();
    };
    const write = async (key, value) => {
      if (ask_store) await this.ask("store", { key, value });
      else this.print("store", { key, value });
      store[key] = value;
    };
    this.asksStore = ask_store;
    this.store = store && { getItem: (key) => store[key], setItem: write, removeItem: (key) => write(key, null) };
  }

  ask(event, fields) {
    return new Promise((resolve, reject) => {
      requests.set(++lastRequest, { resolve, reject });
      this.print(event, { request: lastRequest, ...fields });
    });
  }

  answer({ request, value, error }) {
    const { resolve, reject } = requests.get(request);
    requests.delete(request);
    if (error) reject(new Error(error));
    else resolve(value);
  }

  cancel({ id }) {
    this.stuck.get(id).cancel();
  }

  device({ state }) {
    if (state === deviceState) return;
    deviceStates[deviceState]?.end();
    deviceStates[state]?.begin();
    deviceState = state;
  }

  join(command) {
    const { topic, screen, params, load = true, ask, store_cursor, ends } = command;
    const where = { topic, screen };
    const onLoad = load ? () => this.ask("load", where) : undefined;
    const onRestore = ({ payload, reply }) => {
      if (payload.id === undefined) return; // persist withholds the payload of an unknown user
      this.print("restored", { ...where, id: payload.id });
      this.report(payload, reply);
      this.misbehave();
    };
    const channel = this.open(where, { params, onLoad, onRestore, ...(store_cursor && { storeCursor: true }) });
    channel.on("message", (payload) => {
      const answer = ask ? this.ask("message", { ...where, payload }) : this.print("message", { ...where, payload });
      if (!ends || !payload.last) return answer;

      if (ends === "close") return Promise.all([this.client.close(), answer]);
      channel.leave();
      if (ends === "rejoin") this.join(command);
      return answer;
    });
    this.screens.set(`${screen} ${topic}`, channel);
  }

  channelOf({ topic, screen }) {
    return this.screens.get(`${screen} ${topic}`);
  }

  report({ id }, reply) {
    reply.then((response) => this.print("sent", { id, response }), (error) => this.print("failed", { id, reason: error.reason ?? error.message }));
  }
}

class ClientApp extends App {
  constructor(command) {
    super(command);
    const { getToken, store, onError, wire } = this;
    const options = { getToken, store, onError, ...(command.expected_user && { expectedUser: command.expected_user }) };
    if (version || command.transport === "longpoll") this.client = new SkeinClient(new Socket(command.url, { ...backoff, ...wire }), options);
    else this.client = new SkeinClient(command.url, { ...options, ...wire });
    this.client.onState(this.misbehave);
  }

  connect({ user }) {
    this.client.connect(user);
  }

  disconnect() {
    this.client.disconnect();
  }

  close() {
    void this.client.close();
  }

  refresh() {
    void this.client.refreshToken();
  }

  open(where, options) {
    const channel = this.client.join(where.topic, options);
    let shown = {};
    channel.onChange(() => {
      const { state, presence, loaded, loadError } = channel;
      if (state !== shown.state && ["joined", "closed"].includes(state)) this.print(state, where);
      if (presence !== shown.presence) this.print("presence", { ...where, keys: presence.map(({ key }) => key) });
      if (loaded !== shown.loaded || loadError !== shown.loadError) this.print("loaded", { ...where, loaded, cause: loadError?.message });
      shown = { state, presence, loaded, loadError };
      this.misbehave();
    });
    return channel;
  }

  leave({ topic, screen, discard }) {
    const channel = this.channelOf({ topic, screen });
    channel.leave({ discard });
    this.print(channel.state, { topic, screen });
  }

  send(command) {
    const [channel, { payload }] = [this.channelOf(command), command];
    if (!this.asksStore) return this.report(payload, channel.send("message", payload));
    const { stored, response } = channel.enqueue("message", payload);
    stored.then(() => this.print("stored", { id: payload.id }), () => {});
    this.report(payload, response);
  }
}

class PhoenixApp extends App {
  constructor(command) {
    super(command);
    this.socket = new Socket(command.url, { ...backoff, ...this.wire });
    for (const name of ["onOpen", "onClose", "onError"]) this.socket[name](this.misbehave);
    authenticate(this.socket, this.getToken, { onError: this.onError });
  }

  connect({ user }) {
    if (user) identify(this.socket, () => user);
    this.socket.connect();
  }

  disconnect() {
    this.socket.disconnect();
  }

  close() {
    this.disconnect();
  }

  open(where, { params, onLoad, onRestore, storeCursor }) {
    const { store, onError } = this;
    const channel = this.socket.channel(where.topic, params);
    resume(channel, { onLoad, onError });
    if (store) persist(channel, store, { cursor: storeCursor, onRestore, onError });
    const presence = new Presence(channel);
    presence.onSync(() => this.print("presence", { ...where, keys: presence.list((key) => key) }));
    channel.onError(this.misbehave);
    channel.onClose(() => this.print("closed", where));
    channel.join().receive("ok", () => this.print("joined", where));
    return channel;
  }

  leave(command) {
    this.channelOf(command).leave();
  }

  send(command) {
    this.report(command.payload, send(this.channelOf(command), "message", command.payload));
  }
}

const apps = new Map();
print({ event: "ready", features: ["store", "presence", "longpoll", "app", "screens", "users", "status", "phoenix"] });
for await (const line of createInterface(process.stdin)) {
  const command = JSON.parse(line);
  if (command.do === "create") apps.set(command.client, command.shared ? new ClientApp(command) : new PhoenixApp(command));
  else apps.get(command.client)[command.do]?.(command);
}
process.exit();
