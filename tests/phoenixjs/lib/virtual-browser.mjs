// Runs phoenix.js and clients/js in the virtual time of tests/cluster, which provides the clock
// and the network. Each line of the input is an event. The response is one line with its effects.

import { readSync, writeSync } from "node:fs";
import { setImmediate as settlePromises } from "node:timers/promises";
import { LongPoll, Socket } from "phoenix";
import { backoff, resume, send } from "../../../clients/js/index.js";

let now = 0;
let ids = 0;
let random = 1;
let effects = [];
const timers = new Map();
const pages = new Map();
const connections = new Map(); // WebSockets and requests

Date.now = () => now;
Math.random = () => (random = (random * 48271) % 0x7fffffff) / 0x7fffffff;
globalThis.clearTimeout = (id) => timers.delete(id);
globalThis.setTimeout = (run, delay = 0) => {
  timers.set(++ids, { id: ids, run, due: now + Math.ceil(delay) });
  return ids;
};
const nextTimer = () => [...timers.values()].sort((a, b) => a.due - b.due)[0];

class Connection {
  id = ++ids;
  readyState = 0;

  begin(kind, url, more) {
    const { hostname, pathname, search } = new URL(url);
    this.page = pages.get(hostname);
    connections.set(this.id, this);
    this.page.report(kind, { id: this.id, path: pathname + search, ...more });
  }

  abort() {
    clearTimeout(this.timer);
    if (connections.delete(this.id)) this.page.report("abort", { id: this.id });
  }
}

class WebSocket extends Connection {
  bufferedAmount = 0;

  constructor(url) {
    super();
    this.begin("dial", url);
  }

  send(text) {
    this.page.sending(text);
    this.page.report("send", { id: this.id, text });
  }

  close() {
    this.abort();
    this.readyState = 2;
    setTimeout(() => this.closed());
  }

  opened() {
    this.readyState = 1;
    this.onopen?.({});
  }

  received({ text, binary }) {
    this.onmessage?.({ data: text ?? Uint8Array.from(Buffer.from(binary, "base64")).buffer });
  }

  closed() {
    this.abort();
    this.readyState = 3;
    this.onclose?.({ code: 1006 });
  }
}

globalThis.XMLHttpRequest = class extends Connection {
  headers = {};

  open(method, url) {
    Object.assign(this, { method, url });
  }

  setRequestHeader(name, value) {
    this.headers[name] = [value];
  }

  send(text) {
    this.begin("request", this.url, { method: this.method, headers: this.headers, text });
    this.page.sending(text ?? "");
    this.timer = setTimeout(() => {
      this.abort();
      this.ontimeout();
    }, this.timeout);
  }

  received({ text = "" }) {
    this.abort();
    if (this.page.losesResponse && text.includes('"messages":["')) {
      // Browsers and proxies repeat a GET whose connection is reset.
      this.page.losesResponse = false;
      this.page.report("interrupt");
      this.id = ++ids;
      this.send(null);
      return;
    }
    Object.assign(this, { readyState: 4, responseText: text });
    this.onreadystatechange();
  }

  closed() {
    this.received({});
  }
};

function numberOf(payload) {
  if (payload instanceof ArrayBuffer) return JSON.parse(Buffer.from(payload)).n;
  return payload._skein_b64 ? JSON.parse(atob(payload._skein_b64)).n : payload.n;
}

class Page {
  channels = new Map();
  stalledUntil = 0;

  constructor(name, transport) {
    this.name = name;
    this.socket = new Socket(`ws://${name}/socket`, { ...backoff, transport });
  }

  report(kind, more) {
    effects.push({ kind, page: this.name, ...more });
  }

  join({ topic }) {
    const channel = this.socket.channel(topic);
    const load = () => this.report("load", { topic, cursor: position.cursor });
    const position = resume(channel, { onGap: load });
    let joins = 0;
    channel.on("numbered", (payload, cursor) => this.report("receive", { topic, n: numberOf(payload), cursor }));
    channel.onError(() => this.report("interrupt", { topic }));
    channel.join().receive("ok", () => joins++ === 0 && load());
    this.channels.set(topic, channel);
  }

  push({ topic, n }) {
    const channel = this.channels.get(topic);
    if (channel.canPush()) channel.push("numbered", { n }).receive("ok", () => this.report("acknowledge", { n }));
  }

  submit({ topic, n }) {
    send(this.channels.get(topic), "numbered", { n }).then(() => this.report("acknowledge", { n }), (error) => this.report("reject", { n, text: error.message }));
  }

  connect() {
    this.socket.connect();
  }

  disconnect() {
    this.report("interrupt");
    this.socket.disconnect();
  }

  loseResponse() {
    this.losesResponse = true;
  }

  // After its next join, the page receives nothing for n milliseconds.
  stallJoin({ n }) {
    this.stall = n;
  }

  sending(text) {
    if (!this.stall || !text.includes("phx_join")) return;
    this.report("interrupt");
    this.stalledUntil = now + this.stall;
    this.stall = 0;
  }
}

function handle(event) {
  if (event.kind === "reset") {
    for (const all of [timers, pages, connections]) all.clear();
    random = event.n + 1;
  } else if (event.kind === "open") {
    pages.set(event.page, new Page(event.page, event.text === "longpoll" ? LongPoll : WebSocket));
  } else if (event.page) {
    pages.get(event.page)[event.kind](event);
  } else if (connections.has(event.id)) {
    const delay = Math.max(connections.get(event.id).page.stalledUntil - now, 0);
    setTimeout(() => connections.get(event.id)?.[event.kind](event), delay);
  }
}

const buffer = Buffer.alloc(1 << 16);
for (let line = "", size; (size = readSync(0, buffer)) > 0; ) {
  line += buffer.toString("latin1", 0, size);
  if (!line.endsWith("\n")) continue;
  const event = JSON.parse(line);
  [line, now, effects] = ["", event.now, []];
  handle(event);
  for (let timer; (timer = nextTimer())?.due <= now; ) {
    timers.delete(timer.id);
    await timer.run();
  }
  await settlePromises(); // reading blocks, so an acknowledgement would wait for the next timer, or the next seed
  if (timers.size > 0) effects.push({ kind: "wake", n: nextTimer().due - now });
  writeSync(1, JSON.stringify(effects) + "\n");
}
