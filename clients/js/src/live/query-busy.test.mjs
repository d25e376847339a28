// What the queries of a busy topic cost an app, with a mocked clock. query-cost.mjs measures it with real processes.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Refetcher } from "./refetcher.js";
import { Site } from "../testing/scripted-query.mjs";

const step = 20;
const slow = { skip: !process.env.SKEIN_CROWDS && "the crowds take a while; set SKEIN_CROWDS=1 to run them" };

/** App serves 100 requests a second in their order, also those that their callers have given up. */
class App {
  requests = 0;
  rejected = 0;

  constructor({ workers = 1, queue = Infinity, network = 0 }) {
    Object.assign(this, { queue, network, service: 10 * workers, free: Array(workers).fill(0) });
  }

  /** wait is how long a request would take now, or Infinity if it would be rejected. */
  get wait() {
    const wait = Math.max(Math.min(...this.free) - Date.now(), 0);
    return wait / 10 > this.queue ? Infinity : wait + this.service;
  }

  request(value) {
    const { wait, network } = this;
    this.requests++;
    this.rejected += Number(wait === Infinity);
    if (wait === Infinity) return Promise.reject(Object.assign(new Error("status 503"), { status: 503 }));
    this.free[this.free.indexOf(Math.min(...this.free))] = Date.now() + wait;
    return new Promise((resolve) => setTimeout(resolve, wait + network, value));
  }
}

/** lightPage has the parts of a query that decide when it loads. Thousands of whole queries would take minutes. */
function lightPage(load, onChange) {
  const page = {
    changed: () => refetcher.changed() && refetcher.update(),
    get status() {
      return refetcher.error ?? refetcher.lag ? "stale" : "current";
    },
  };
  const refetcher = new Refetcher({
    name: () => "load",
    refresh: () => 60_000,
    mayLoad: () => "now",
    load: () => load().then((data) => () => (page.data = data)),
    onChange: () => (refetcher.update(), onChange()),
    report() {},
  });
  refetcher.request();
  refetcher.update();
  return page;
}

/** crowd opens the pages on an idle app. Queries do not know of each other, so whole ones can share a client. */
async function crowd(t, count, { whole, together, ...appOptions } = {}) {
  let state = Number(process.env.SKEIN_SEED ?? 1) * 7919;
  const { random } = Math;
  Math.random = () => (state = (state * 48271) % 0x7fffffff) / 0x7fffffff;
  t.after(() => (Math.random = random));
  const site = new Site(t, { onError() {} });
  const app = new App(appOptions);
  const load = () => app.request(site.value);
  const queries = [];
  const flips = Array(count).fill(0);
  for (let i = 0; i < count; i++) {
    let shown = "current";
    const onChange = () => {
      const { status } = queries[i];
      if (status !== "loading" && status !== shown) [shown, flips[i]] = [status, flips[i] + 1];
    };
    queries.push(whole ? site.query("project:1", { load }) : lightPage(load, onChange));
    queries[i].onChange?.(onChange);
    if (!together) await site.pass(20, 20);
  }
  await site.pass(3000, step);

  /** run returns the waits of other requests in ascending order. */
  async function run(seconds, changesPerSecond) {
    const waits = [];
    for (let time = 0; time < 1000 * seconds; time += step) {
      if (time % (1000 / changesPerSecond) === 0) {
        site.change(site.value + 1);
        for (const query of queries) query.changed?.();
      }
      if (time % 100 === 0) app.request().catch(() => {}); // the other requests take a tenth of the app
      await site.tick(step);
      waits.push(app.wait);
    }
    return waits.sort((a, b) => a - b);
  }
  const areRight = () => queries.every(({ data, status }) => data === site.value && status === "current");
  const mostFlips = () => Math.max(...flips);
  return { site, app, run, areRight, mostFlips };
}

const median = (waits) => waits[waits.length >> 1];

for (const app of [{ whole: true }, { workers: 10 }, { together: true }, { workers: 4, network: 150 }]) {
  for (const rate of [20, 2]) {
    test(`200 pages and ${rate} changes a second delay no request by 1 s: ${JSON.stringify(app)}`, slow, async (t) => {
      const { site, run, areRight, mostFlips } = await crowd(t, 200, app);
      const waits = await run(40, rate);
      t.diagnostic(`median ${median(waits)} ms, longest ${waits.at(-1)} ms, flips ${mostFlips()}`);
      assert.ok(waits.at(-1) < 1000, `${waits.at(-1)} ms`);
      // A topic that is only half busy reveals itself later, so the first loads can make a page stale once.
      assert.ok(mostFlips() <= (rate === 20 ? 0 : 2), `${mostFlips()} changes of a status`);
      await site.pass(6000, step);
      assert.ok(areRight());
    });
  }
}

test("a single change reaches 200 pages as fast as the app can serve them", slow, async (t) => {
  const { run, areRight } = await crowd(t, 200);
  const waits = await run(2.3, 0.1);
  t.diagnostic(`longest ${waits.at(-1)} ms`);
  assert.ok(waits.at(-1) <= 1000 && areRight(), `${waits.at(-1)} ms`);
});

test("a few pages follow a busy topic within 3 s", slow, async (t) => {
  const { site, run, areRight, mostFlips } = await crowd(t, 5);
  await run(30, 20);
  await site.pass(3000, step);
  assert.deepEqual([areRight(), mostFlips()], [true, 0]);
});

for (const count of [600, 2000]) {
  test(`${count} queries slow down until the app keeps up, and do not flicker`, slow, async (t) => {
    const { site, run, areRight, mostFlips } = await crowd(t, count);
    const first = await run(40, 20);
    // Pages whose second load is fast take the first one for a single stall, and make one more round.
    const furtherRound = await run(60, 20);
    assert.ok(median(furtherRound) < 1500, `${median(furtherRound)} ms in the further round`);
    const waits = await run(60, 20);
    t.diagnostic(`at first up to ${first.at(-1)} ms; then median ${median(waits)} ms, longest ${waits.at(-1)} ms`);
    assert.ok(median(waits) < 1000, `${median(waits)} ms`);
    assert.ok(mostFlips() <= 8, `${mostFlips()} changes of a status`);
    await site.pass(70_000);
    assert.ok(areRight());
  });
}

test("600 queries that open together slow down even for one change in 4 s", slow, async (t) => {
  const { run } = await crowd(t, 600, { together: true });
  await run(40, 0.25);
  const waits = await run(40, 0.25);
  t.diagnostic(`median ${median(waits)} ms, longest ${waits.at(-1)} ms`);
  assert.ok(median(waits) < 1000, `${median(waits)} ms`);
});

for (const [count, queue] of [[200, 10], [600, 20]]) {
  test(`${count} queries leave room in a queue of ${queue} that rejects`, slow, async (t) => {
    const { site, app, run, areRight } = await crowd(t, count, { queue });
    async function rejectedWithin(seconds) {
      app.requests = app.rejected = 0;
      await run(seconds, 5);
      return app.rejected / app.requests;
    }
    const shares = [await rejectedWithin(20), await rejectedWithin(100), await rejectedWithin(60)];
    t.diagnostic(`rejected: ${shares.map((share) => share.toFixed(3))}`);
    assert.ok(shares[2] < 0.1, `${shares[2]} of all requests are rejected`);
    await site.pass(90_000, step);
    assert.ok(areRight());
  });
}

test("one slow load delays a page on a busy topic only by some seconds", slow, async (t) => {
  const { site, app, run } = await crowd(t, 1);
  const query = site.query("project:1", { load: () => app.request(site.value) });
  await run(5, 20);
  app.free[0] = Date.now() + 3000;
  await run(4, 20);
  await site.pass(15_000);
  assert.deepEqual([query.data, query.status], [site.value, "current"]);
});

test("a page follows a busy topic again soon after an outage of the app", slow, async (t) => {
  const { site, app, run } = await crowd(t, 1);
  const query = site.query("project:1", { load: () => app.request(site.value) });
  app.queue = -1;
  await run(60, 20);
  app.queue = Infinity;
  await run(35, 20);
  for (let second = 0; second < 30; second++) {
    await run(1, 20);
    assert.equal(query.status, "current");
  }
});
