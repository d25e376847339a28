// The driver of @skein-mesh/client. Its arguments can name another file of the package, and another
// version of phoenix.js in tests/phoenixjs: node js.mjs [FILE [phoenix-1.7.14]].

import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";

const [file, version = "phoenix"] = process.argv.slice(2);
const require = createRequire(new URL("../../phoenixjs/package.json", import.meta.url));
globalThis.self ??= globalThis;
globalThis.XMLHttpRequest = require("xhr2");
console.log = () => {}; // phoenix.js prints the error pages of proxies
const { LongPoll, Presence, Socket } = require(version);
const { authenticate, backoff, persist, resume, send } = await import(file ? pathToFileURL(file) : "../../../clients/js/index.js");

const print = (line) => process.stdout.write(`${JSON.stringify(line)}\n`);
const ignore = () => {}; // the suite causes these errors
const requests = new Map();
let lastRequest = 0;

class App {
  channels = new Map();

  constructor({ client, url, transport, heartbeat_ms, store }) {
    this.print = (event, fields) => print({ event, client, ...fields });
    this.socket = new Socket(url, { ...backoff, transport: transport === "longpoll" ? LongPoll : require("ws"), heartbeatIntervalMs: heartbeat_ms });
    authenticate(this.socket, () => this.ask("token"), { onError: ignore });
    const write = (key, value) => this.print("store", { key, value: (store[key] = value) });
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

  connect() {
    this.socket.connect();
  }

  disconnect() {
    this.socket.disconnect();
  }

  join({ topic, params }) {
    const channel = this.socket.channel(topic, params);
    this.channels.set(topic, channel);
    resume(channel, { onLoad: () => this.ask("load", { topic }), onError: ignore });
    if (this.store) persist(channel, this.store, { onError: ignore, onRestore: ({ payload, reply }) => this.report(payload, reply) });
    const presence = new Presence(channel);
    presence.onSync(() => this.print("presence", { topic, keys: presence.list((key) => key) }));
    channel.on("message", (payload) => this.print("message", { topic, payload }));
    channel.onClose(() => this.print("closed", { topic }));
    channel.join().receive("ok", () => this.print("joined", { topic }));
  }

  leave({ topic }) {
    this.channels.get(topic).leave();
  }

  send({ topic, payload }) {
    this.report(payload, send(this.channels.get(topic), "message", payload));
  }

  report({ id }, reply) {
    reply.then((response) => this.print("sent", { id, response }), (error) => this.print("failed", { id, reason: error.reason ?? error.message }));
  }
}

const apps = new Map();
print({ event: "ready", features: ["store", "presence", "longpoll"] });
for await (const line of createInterface(process.stdin)) {
  const command = JSON.parse(line);
  if (command.do === "create") apps.set(command.client, new App(command));
  else apps.get(command.client)[command.do]?.(command);
}
process.exit();
