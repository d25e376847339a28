// Random histories of a database, of its publishes and of a connection, against the live list of clients/js.
// SKEIN_SEED is the first seed, and SKEIN_RUNS the number of seeds.

import assert from "node:assert/strict";
import { test } from "node:test";
import { settle } from "../testing/scripted-edge.mjs";
import { ListApp } from "../testing/scripted-list.mjs";

const firstSeed = Number(process.env.SKEIN_SEED ?? 1);
const runs = Number(process.env.SKEIN_RUNS ?? 10);

/** World is a backend that follows docs/live-lists.md, and the edge between it and one list. */
class World {
  table = new Map();
  unpublished = [];
  published = [];
  queries = new Map(); // the rows that a load has read, before its response

  /** Without versions, publishes keep the order of the commits. */
  constructor(t, seed) {
    let state = seed * 7919;
    this.random = (n) => (state = (state * 48271) % 0x7fffffff) % n;
    t.mock.method(Math, "random", () => this.random(1000) / 1000);
    this.versioned = seed % 3 !== 0;
    this.app = new ListApp(t, { sort: "-rank" });
    this.app.list.onChange(() => (this.rendered = this.view()));
  }

  view = () => ({ status: this.app.list.status, rows: this.app.list.items.map(({ id, text }) => `${id}:${text}`) });

  get isQuiet() {
    return this.unpublished.length === 0 && this.app.offset === this.published.length;
  }

  expected() {
    const rows = [...this.table.values()].filter(({ deleted }) => !deleted);
    rows.sort((a, b) => b.rank - a.rank || a.id - b.id);
    return { status: "current", rows: rows.map(({ id, text }) => `${id}:${text}`) };
  }

  /** Drivers differ in the types of numbers. */
  encode = (row) => {
    const typed = (number) => (this.random(2) ? number : `${number}`);
    return { ...row, id: typed(row.id), ...(this.versioned && { version: typed(row.text) }) };
  };

  commit() {
    const id = 5 + this.random(8);
    const row = { id, text: (this.table.get(id)?.text ?? 7) + 1, rank: this.random(3), deleted: this.random(3) === 0 };
    this.table.set(id, row);
    this.unpublished.push(row);
  }

  publish() {
    if (this.unpublished.length === 0) return;
    const [row] = this.unpublished.splice(this.versioned ? this.random(this.unpublished.length) : 0, 1);
    this.published.push(row);
    if (this.versioned && this.random(8) === 0) this.unpublished.push(row); // the backend retries
  }

  /** deliver passes on the next message, or else replies to a heartbeat. */
  async deliver() {
    const { app, published } = this;
    if (app.list.channel.state !== "joined") return;
    if (app.offset < published.length) app.send(this.encode(published[app.offset]));
    else if (app.frames.length > 0) await app.reply();
  }

  async connect() {
    const { app } = this;
    if (app.client.state === "open") return;
    while (app.client.state === "waiting") await app.pass(1000);
    const recovered = app.list.channel.response !== null && this.random(2) === 0;
    if (!recovered) app.offset = this.published.length;
    this.joinedAt = this.published.length;
    app.conns.at(-1).onopen();
    await app.reply({ _skein: { cursor: `s:1:${app.offset.toString(36)}`, recovered, connection: "c" } });
  }

  /** advanceLoad lets any load read the table or respond, also an aborted one. */
  advanceLoad({ fails }) {
    const { loads } = this.app;
    if (loads.length === 0) return;
    const load = loads[this.random(loads.length)];
    if (!this.queries.has(load)) return void this.queries.set(load, [...this.table.values()].map(this.encode));
    loads.splice(loads.indexOf(load), 1);
    if (fails) load.reject(new Error("status 500"));
    else load.resolve(this.queries.get(load));
  }

  /** A current list has the messages from before its join, and equals the table once nothing is on its way. */
  check() {
    const { app } = this;
    if (app.list.status !== "current") return assert.ok(app.list.status === "loading" || app.list.error.reason);
    assert.ok(app.client.state === "open" && app.offset >= this.joinedAt, "the list is current too early");
    if (this.isQuiet) assert.deepEqual(this.view(), this.expected());
  }

  async run() {
    const { app } = this;
    const steps = [
      [4, () => this.commit()], [6, () => this.publish()], [8, () => this.deliver()], [3, () => this.connect()],
      [5, () => this.advanceLoad({ fails: this.random(3) === 0 })],
      [2, () => app.pass([20, 1000, 11_000][this.random(3)])],
      [1, () => (app.client.state === "open" && this.random(3) > 0 ? app.drop() : app.list.channel.reload())],
    ].flatMap(([weight, step]) => Array(weight).fill(step));
    for (let i = 0; i < 150; i++) {
      await steps[this.random(steps.length)]();
      await settle();
      this.check();
    }
    await this.connect();
    for (let i = 0; app.list.status !== "current" || app.loads.length > 0 || !this.isQuiet; i++) {
      assert.ok(i < 500, `the list stays ${app.state}`);
      this.publish();
      this.advanceLoad({ fails: false });
      await this.deliver();
      await app.pass(300);
    }
    await app.pass(1000);
    assert.deepEqual(this.rendered, this.expected());
  }
}

for (let seed = firstSeed; seed < firstSeed + runs; seed++) {
  test(`the list equals the database, with seed ${seed}`, async (t) => {
    const world = new World(t, seed);
    await world.run().finally(() => world.app.client.close());
  });
}
