// A live list whose edge and backend a test plays by hand, with a mocked clock.

import { App } from "./scripted-app.mjs";
import { settle } from "./scripted-edge.mjs";

/** ListApp is an app with a list of room:1. */
export class ListApp extends App {
  loads = []; // that have begun
  offset = 0; // of the latest message

  constructor(t, listOptions = {}, options = {}) {
    super(t, options);
    this.load = (signal) => new Promise((resolve, reject) => this.loads.push({ signal, resolve, reject }));
    if (listOptions) this.list = this.client.list("room:1", { event: "item", load: this.load, ...listOptions });
  }

  get shown() {
    return this.list.items.map(({ id, version }) => (version === undefined ? `${id}` : `${id}.${version}`)).join(" ");
  }

  get state() {
    const { status, error } = this.list;
    return error ? `${status}: ${error.reason}` : status;
  }

  /** start joins, and responds to the first load. */
  async start(items = []) {
    await this.accept();
    await this.respond(items);
    return this;
  }

  respond(items) {
    this.loads.shift().resolve(items);
    return settle();
  }

  send(...items) {
    for (const item of items) this.write(null, `s:1:${(++this.offset).toString(36)}`, "room:1", "item", item);
  }

  async drop() {
    this.conns.at(-1).onclose({ code: 1006 });
    await settle();
    this.frames.length = 0;
  }

  /** rejoin lets the next connection continue at the cursor of its join, or with a gap at the latest message. */
  async rejoin({ recovered }) {
    await this.pass(10_000);
    this.conns.at(-1).onopen();
    await settle();
    const cursor = recovered ? this.frames[0][4]._skein.since : `s:1:${this.offset.toString(36)}`;
    await this.reply({ _skein: { cursor, recovered, connection: "c" } });
  }

  /** echo replies to heartbeats until the client sends no further one. */
  async echo() {
    for (await this.pass(1000); this.frames[0]?.[3] === "heartbeat"; await this.pass(1000)) await this.reply();
  }
}
