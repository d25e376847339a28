// Random events around several queries, lists and channels that share the topics of one client, with a mocked clock.
// SKEIN_SEED is the first seed, and SKEIN_RUNS the number of seeds.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Site, browser, stateOf } from "../testing/scripted-query.mjs";

const firstSeed = Number(process.env.SKEIN_SEED ?? 1);
const runs = Number(process.env.SKEIN_RUNS ?? 5);
const topics = ["a", "b", "c"];
const refresh = 20_000;
const tolerance = 6000;

/** World has a counter for each topic. A load returns the counters, and the user whose cookie it has. */
class World {
  counters = { a: 0, b: 0, c: 0 };
  changes = []; // each with the time by which a current page must show it
  screens = new Set();
  channels = [];
  pendingReloads = 0;
  isHidden = false;
  route = "works";

  constructor(t, seed) {
    let state = seed * 7919;
    this.random = (n) => (state = (state * 48271) % 0x7fffffff) % n;
    t.mock.method(Math, "random", () => this.random(1000) / 1000);
    t.mock.method(console, "warn", () => {});
    this.expectsUser = seed % 2 === 0;
    this.tab = browser(t);
    this.site = new Site(t, { heartbeatIntervalMs: 5000, ...(this.expectsUser && { expectedUser: "ada" }) });
    this.site.hasHistory = seed % 5 !== 0;
  }

  pick = (values) => values[this.random(values.length)];

  loaderOf(screen, name) {
    return async (signal) => {
      // Outside an assertion of check, an exception would only count as a failed load.
      if (screen.left) this.violation = "a screen loads after it has left";
      if (screen.isQuery && this.isHidden) this.violation = "a hidden tab loads";
      if (screen.signal?.aborted === false) this.violation = "two loads run at once";
      screen.signal = signal;
      const { route } = this;
      const row = { id: 1, name, user: this.site.user, ...this.counters };
      const latency = this.pick([0, 100, 100, 2000]);
      await new Promise((resolve) => route === "hangs" || setTimeout(resolve, latency));
      if (screen.signal === signal) screen.signal = null;
      if (typeof route === "number") throw Object.assign(new Error("failed"), { status: route });
      return [row];
    };
  }

  open() {
    const { client } = this.site;
    const screen = { isQuery: this.random(3) > 0, name: 0 };
    const options = { load: this.loaderOf(screen, 0), refresh, loadEarly: this.random(3) === 0 };
    if (this.random(3) === 0) options.initialData = [{ id: 1, name: "rendered", user: this.site.user }];
    screen.topics = screen.isQuery ? Array.from({ length: this.random(4) }, () => this.pick(topics)) : [];
    screen.live = screen.isQuery
      ? client.query(screen.topics, options)
      : client.list(this.pick(topics), { ...options, event: "item" });
    screen.view = () => ({ state: stateOf(screen.live), row: (screen.live.items ?? screen.live.data)?.[0] });
    screen.live.onChange(() => assert.ok(this.random(4), "a listener fails"));
    screen.live.onChange(() => (screen.rendered = screen.view()));
    this.screens.add(screen);
  }

  reload(live) {
    this.pendingReloads++;
    live.reload().then(() => this.pendingReloads--);
  }

  withScreen(action) {
    if (this.screens.size > 0) action(this.pick([...this.screens]));
  }

  change({ announced }) {
    const topic = this.pick(topics);
    this.changes.push({ topic, value: ++this.counters[topic], time: Date.now(), announced });
    if (announced) this.site.publish(topic);
  }

  /** A login in another tab disconnects the previous user, as the manual demands. */
  logIn(user) {
    if (user === this.site.user) return;
    this.site.user = user;
    this.site.drop(1001);
  }

  setHidden(isHidden) {
    this.isHidden = isHidden;
    this.tab[isHidden ? "hide" : "show"]();
  }

  check() {
    assert.equal(this.violation, undefined);
    for (const { live, view, rendered, topics: own, name, isQuery } of this.screens) {
      const { row, state } = view();
      if (isQuery) assert.deepEqual(rendered, view(), "a listener has missed a change");
      if (live.status === "stale") assert.ok(live.error.reason);
      if (state !== "current") continue;
      assert.deepEqual([row.user, row.name], [this.site.user, name]);
      if (this.expectsUser) assert.equal(row.user, "ada");
      for (const { topic, value, time, announced } of this.changes) {
        // The refresh is counted from the end of a load, which can take 2 s and a step of the clock.
        const limit = tolerance + (announced && own.includes(topic) ? 0 : 1.1 * refresh + 2500);
        assert.ok(row[topic] >= value || Date.now() - time <= limit, `current without change ${value} of ${topic}`);
      }
    }
  }

  async pass(milliseconds) {
    for (let left = milliseconds; left >= 0; left -= 500) {
      await this.site.pass(Math.min(left, 500), 500);
      this.check();
    }
  }

  async run() {
    const { site } = this;
    const steps = [
      [3, () => this.screens.size < 5 && this.open()],
      [1, () => this.withScreen((screen) => (this.screens.delete(screen), (screen.left = true), screen.live.leave()))],
      [1, () => this.channels.push(site.client.join(this.pick(topics), { onLoad() {} }))],
      [1, () => this.channels.shift()?.leave()],
      [1, () => this.withScreen(({ live }) => this.reload(live))],
      [1, () => site.joined.size > 0 && site.closeChannel(this.pick([...site.joined.keys()]))],
      [1, () => this.withScreen((screen) => screen.live.reload({ load: this.loaderOf(screen, ++screen.name) }))],
      [1, () => this.withScreen((screen) => {
        if (screen.isQuery) screen.live.reload({ topics: (screen.topics = topics.filter(() => this.random(2))) });
      })],
      [8, () => this.change({ announced: this.random(4) > 0 })],
      [2, () => this.pick([() => site.drop(1012), () => site.drop(), () => site.crash()])()],
      [1, () => site.conn?.readyState === 1 && site.move()],
      [1, () => (site.isDown = this.random(3) === 0) && site.drop()],
      [1, () => site.rejections.set(this.pick(topics), this.pick([undefined, undefined, null, "rejected"]))],
      [2, () => (this.route = this.pick(["works", "works", "works", "works", "hangs", 404, 503]))],
      [1, () => this.logIn(this.pick(["ada", "ada", "bob"]))],
      [1, () => this.setHidden(this.random(3) === 0)],
      [8, () => this.pass(this.pick([100, 1000, 4000, 12_000]))],
    ].flatMap(([weight, step]) => Array(weight).fill(step));
    for (let i = 0; i < 120; i++) {
      await this.pick(steps)();
      await this.pass(0);
    }

    [this.route, site.isDown] = ["works", false];
    site.rejections.clear();
    this.logIn("ada");
    this.setHidden(false);
    const isRight = ({ rendered: { state, row } }) => {
      return state === "current" && topics.every((topic) => row[topic] === this.counters[topic]);
    };
    // A load that hangs has a time limit of up to 320 s after several timeouts.
    for (let seconds = 0; ![...this.screens].every(isRight) || this.pendingReloads > 0; seconds++) {
      for (const { live } of this.screens) if (live.error?.reason === "removed") this.reload(live);
      assert.ok(seconds < 400, JSON.stringify([...this.screens].map(({ rendered }) => rendered)));
      await this.pass(1000);
    }
    for (const handle of [...this.channels, ...[...this.screens].map(({ live }) => live)]) handle.leave();
    await site.pass(0);
    assert.equal(site.joined.size, 0);
  }
}

for (let seed = firstSeed; seed < firstSeed + runs; seed++) {
  test(`each screen is right or says that it is not, with seed ${seed}`, (t) => new World(t, seed).run());
}
