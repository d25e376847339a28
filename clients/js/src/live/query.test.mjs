// client.query of clients/js, with a mocked clock. query-property.test.mjs mixes these events at random.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Site, browser, stateOf, watch } from "../testing/scripted-query.mjs";

const httpError = (status, more) => Object.assign(new Error(`status ${status}`), { status }, more);

/** opened returns a site with a query that has loaded. */
async function opened(t, options, topics, clientOptions) {
  const site = new Site(t, clientOptions);
  const query = site.query(topics, options);
  const seen = watch(query);
  await site.pass(0);
  assert.deepEqual([stateOf(query), site.loads.length], ["current", 1]);
  seen.length = 0;
  return { site, query, seen };
}

/** sleep moves the clock without running a timer. */
function sleep(t, milliseconds) {
  const { now } = Date;
  t.mock.method(Date, "now", () => now.call(Date) + milliseconds);
}

test("a query loads once after all its joins, and after a change in any topic", async (t) => {
  const { site, seen } = await opened(t, {}, ["project:1", "users", "project:1"]);
  assert.deepEqual(site.joins, ["project:1", "users"]);
  for (const [value, topic] of [[2, "project:1"], [3, "users"]]) {
    site.change(value, topic);
    await site.pass(1300);
  }
  site.publish("users", "typing");
  await site.pass(10_000);
  assert.deepEqual([seen, site.loads.length, site.errors], [["current 2", "current 3"], 3, []]);
});

for (const [refresh, period] of [[undefined, 60_000], [null, 60_000], [5000, 5000]]) {
  test(`a refresh of ${refresh} repairs a change that nobody has announced`, async (t) => {
    const { site, seen } = await opened(t, { refresh });
    site.value = 2;
    await site.pass(period - 100);
    assert.deepEqual(seen, []);
    await site.pass(period / 10 + 200);
    assert.deepEqual([seen, site.loads.length], [["current 2"], 2]);
  });
}

for (const refresh of [Infinity, 2 ** 40]) {
  test(`a refresh of ${refresh} causes no load`, async (t) => {
    const { site, seen } = await opened(t, { refresh });
    await site.pass(600_000, 5000);
    assert.deepEqual([seen, site.loads.length], [[], 1]);
  });
}

test("a query without topics loads and refreshes", async (t) => {
  const { site, seen } = await opened(t, {}, []);
  site.value = 2;
  await site.pass(67_000);
  assert.deepEqual([seen, site.joins], [["current 2"], []]);
});

test("a change during a load causes another, and the loads do not overlap", async (t) => {
  const { site, seen } = await opened(t);
  site.latency = 1500;
  site.change(2);
  await site.pass(1300);
  site.latency = 0;
  site.change(3);
  await site.pass(10_000);
  assert.deepEqual(seen.filter((text) => text.startsWith("current")).at(-1), "current 3");
  assert.equal(site.loads.length, 3);
  assert.ok(site.loads[2].time >= site.loads[1].time + 1500);
});

test("an unchanged result keeps its identity, and calls no listener", async (t) => {
  const { site, query, seen } = await opened(t);
  site.change({ tasks: [{ id: 1 }] });
  await site.pass(2000);
  const { data } = query;
  site.publish("project:1");
  await site.pass(70_000);
  assert.deepEqual([seen.length, site.loads.length, query.data === data], [1, 4, true]);
});

test("a load restores data that the page has modified", async (t) => {
  const { site, query, seen } = await opened(t);
  site.change({ done: false });
  await site.pass(2000);
  query.data.done = true;
  query.reload();
  await site.pass(0);
  assert.deepEqual([query.data, seen.length], [{ done: false }, 2]);
});

for (const value of [null, 0, false, "", []]) {
  test(`${JSON.stringify(value)} is a result`, async (t) => {
    const { site, query } = await opened(t);
    site.change(value);
    await site.pass(2000);
    assert.deepEqual([query.data, stateOf(query)], [value, "current"]);
  });
}

for (const [name, next] of [
  ["a Map", (n) => new Map([["n", n]])],
  ["a BigInt", (n) => ({ n: BigInt(n) })],
  ["an object that it modifies", ((object) => (n) => Object.assign(object, { n }))({})],
]) {
  test(`a change shows if the function returns ${name}`, async (t) => {
    const site = new Site(t);
    const query = site.query("project:1", { load: () => next(site.value) });
    const shown = [];
    query.onChange(() => query.data && shown.push(Number(query.data.n ?? query.data.get("n"))));
    await site.pass(0);
    site.change(2);
    await site.pass(2000);
    assert.deepEqual(shown, [1, 2]);
  });
}

for (const load of [() => {}, () => new Response("1")]) {
  test(`${load} is no load`, async (t) => {
    const site = new Site(t);
    const query = site.query("project:1", { load });
    await site.pass(0);
    assert.match(stateOf(query), /^loading: load of "project:1": the function must return JSON/);
  });
}

test("invalid arguments throw, and join nothing", async (t) => {
  const site = new Site(t);
  for (const refresh of [0, -1, NaN, "60000", false]) {
    assert.throws(() => site.query("a", { refresh }), /refresh must be a number of milliseconds above 0/);
    assert.throws(() => site.client.list("a", { event: "e", load: "/a", refresh }), /refresh must be/);
  }
  for (const topics of [null, "", 7, ["a", undefined], [["a"]], new Set(["a"])]) {
    assert.throws(() => site.query(topics), /topics must be a string/);
  }
  assert.throws(() => site.query(["a", "\ud800"]), /half a surrogate pair/);
  assert.throws(() => site.client.query("a"), /load must be a URL/);
  assert.throws(() => site.query("a", { headers: "x" }), /headers must be/);
  assert.throws(() => site.query("a", { credentials: true }), /credentials must be/);
  assert.throws(() => site.query("a", { onError: 1 }), /onError must be a function/);
  await site.pass(0);
  assert.deepEqual([site.joins, site.loads], [[], []]);
  await site.client.close();
  assert.throws(() => site.query([]), /the client is closed/);
});

test("likely mistakes get a warning", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const { site } = await opened(t, { refetchInterval: 1, refresh: 60 });
  site.publish("project:1", "change");
  await site.pass(0);
  assert.deepEqual(warn.mock.calls.map(({ arguments: [text] }) => text), [
    'query: the unknown option "refetchInterval" is ignored; did you mean "refresh"?',
    'query "project:1": refresh is in milliseconds, so 60 causes many requests per second',
    'query "project:1": it listens to "changed", and ignores the event "change"; did you mean that one?',
  ]);
});

test("queries, a list and a channel share a topic, and each ends alone", async (t) => {
  const { site, query: first } = await opened(t);
  const second = site.query(["project:1", "users"]);
  const list = site.client.list("project:1", { event: "item", load: () => [] });
  const channel = site.client.join("project:1");
  channel.on("changed", () => new Promise(() => {}));
  await site.pass(0);
  first.leave();
  site.change(2);
  site.publish("project:1", "item", { id: 1 });
  await site.pass(2000);
  assert.deepEqual([first.data, stateOf(first)], [1, "stale: channel closed"]);
  assert.deepEqual([second.data, list.items], [2, [{ id: 1 }]]);
  list.leave();
  channel.leave();
  site.change(3);
  await site.pass(2000);
  assert.deepEqual([second.data, stateOf(second), site.joins], [3, "current", ["project:1", "users"]]);
  second.leave();
  await site.pass(200_000, 5000);
  assert.deepEqual([site.joined.size, site.loads.length], [0, 4]);
});

for (const end of [({ query }) => query.leave(), ({ site }) => site.client.close()]) {
  test(`${end} aborts the load, and begins no other`, async (t) => {
    const page = await opened(t);
    const { site, query } = page;
    site.latency = 1000;
    site.value = 2;
    query.reload();
    await site.pass(0);
    await end(page);
    query.reload();
    await site.pass(200_000, 5000);
    assert.deepEqual([site.loads.length, site.loads[1].signal.aborted, query.data, site.errors], [2, true, 1, []]);
  });
}

test("a rejected join leaves the query stale, but its other topics work", async (t) => {
  const site = new Site(t);
  site.rejections.set("users", "not allowed");
  const query = site.query(["project:1", "users"]);
  await site.pass(0);
  assert.deepEqual([query.data, stateOf(query)], [1, "stale: not allowed"]);
  site.change(2);
  await site.pass(30_000);
  assert.deepEqual([query.data, site.loads.length, site.errors], [2, 2, ['join "users": not allowed']]);
  site.rejections.clear();
  site.value = 3;
  await site.pass(12_000);
  assert.deepEqual([query.data, stateOf(query)], [3, "current"]);
});

test("a slow join delays the first load by some seconds, and causes another", async (t) => {
  const site = new Site(t);
  site.rejections.set("users", null);
  const query = site.query(["project:1", "users"]);
  await site.pass(2000);
  assert.deepEqual([site.loads, stateOf(query)], [[], "loading"]);
  await site.pass(1100);
  assert.deepEqual([query.data, stateOf(query)], [1, "stale: catching up"]);
  site.rejections.clear();
  site.value = 2;
  await site.pass(12_000);
  assert.deepEqual([query.data, stateOf(query)], [2, "current"]);
});

test("a query whose channel a backend has closed is stale, and keeps refreshing", async (t) => {
  const { site, query } = await opened(t);
  site.write(site.joined.get("project:1"), null, "project:1", "phx_close", { reason: "archived" });
  site.value = 2;
  await site.pass(70_000);
  assert.deepEqual([query.data, stateOf(query)], [2, "stale: archived"]);
});

for (const topics of ["project:1", []]) {
  test(`without Skein, a query of [${topics}] loads and refreshes, but is stale`, async (t) => {
    const site = new Site(t);
    site.isDown = true;
    const query = site.query(topics);
    await site.pass(0);
    assert.deepEqual([query.data, stateOf(query)], [1, "stale: not connected"]);
    site.value = 2;
    await site.pass(70_000);
    assert.deepEqual([query.data, stateOf(query), site.loads.length], [2, "stale: not connected", 2]);
    const seen = watch(query);
    [site.isDown, site.value] = [false, 3];
    await site.pass(13_000);
    assert.deepEqual(seen.filter((text) => text.startsWith("current")), ["current 3"]);
  });
}

test("a rolling restart causes no load, unless a change was missed", async (t) => {
  const { site, query, seen } = await opened(t, {}, ["project:1", "users"]);
  site.drop(1012);
  await site.pass(5000);
  assert.deepEqual([stateOf(query), site.loads.length], ["current", 1]);
  seen.length = 0;
  site.drop(1012);
  site.change(2);
  await site.pass(5000);
  assert.deepEqual([seen.filter((text) => text.startsWith("current")), site.loads.length], [["current 2"], 2]);
});

for (const hasHistory of [true, false]) {
  test(`a gap causes one load, ${hasHistory ? "with" : "without"} a history`, async (t) => {
    const site = Object.assign(new Site(t), { hasHistory });
    const query = site.query(["project:1", "users"]);
    await site.pass(0);
    site.crash();
    const seen = watch(query);
    site.value = 2;
    await site.pass(5000);
    assert.deepEqual([seen.filter((text) => text.startsWith("current")), site.loads.length], [["current 2"], 2]);
  });
}

test("a load that fails makes the query stale until a retry succeeds", async (t) => {
  const { site, query, seen } = await opened(t);
  site.failure = httpError(500);
  site.change(2);
  await site.pass(60_000);
  assert.ok(site.loads.length > 7 && site.loads.length < 18, `${site.loads.length} loads`);
  assert.deepEqual([query.error.status, new Set(site.errors)], [500, new Set(["status 500"])]);
  site.failure = null;
  await site.pass(10_100);
  assert.deepEqual(seen, ["stale: status 500 1", "current 2"]);
});

test("a missing row is requested about once a minute, and at once after a change", async (t) => {
  const { site, query } = await opened(t);
  site.failure = httpError(404);
  site.publish("project:1");
  await site.pass(600_000, 500);
  assert.ok(site.loads.length < 28, `${site.loads.length} loads`);
  site.failure = null;
  site.change(2);
  await site.pass(1300);
  assert.deepEqual([query.data, stateOf(query)], [2, "current"]);
});

test("neither a change nor a reconnect shortens the time of Retry-After", async (t) => {
  const { site, query } = await opened(t);
  site.failure = httpError(429, { retry_after_ms: 120_000 });
  query.reload();
  await site.pass(0);
  site.failure = null;
  site.change(2);
  site.crash();
  await site.pass(119_000, 1000);
  assert.deepEqual([site.loads.length, stateOf(query)], [2, "stale: status 429"]);
  await site.pass(32_000, 1000);
  assert.deepEqual([query.data, stateOf(query)], [2, "current"]);
});

for (const [cause, begin, wait] of [["change", (site) => site.change(2), 1300], ["refresh", () => {}, 66_100]]) {
  test(`a query is stale within seconds if the load of a ${cause} hangs`, async (t) => {
    const { site, query, seen } = await opened(t);
    [site.latency, site.value] = [Infinity, 2];
    begin(site);
    await site.pass(wait);
    site.latency = 0; // the load has begun, and its retry has not
    await site.pass(cause === "change" ? 4800 : 6000);
    assert.equal(seen[0], "stale: catching up 1");
    await site.pass(12_000);
    assert.deepEqual([site.loads[1].signal.aborted, query.data, stateOf(query)], [true, 2, "current"]);
    assert.deepEqual(site.errors, ['load of "project:1" took more than 10000 ms']);
  });
}

test("a route that needs 15 s times out only once, and its late result is ignored", async (t) => {
  const site = Object.assign(new Site(t), { latency: 15_000 });
  const query = site.query();
  const seen = watch(query);
  await site.pass(1000);
  site.value = 2;
  await site.pass(200_000, 500);
  assert.deepEqual([site.errors.length, query.data, seen.some((text) => text.endsWith(" 1"))], [1, 2, false]);
});

for (const [latency, period] of [[1500, 5000], [2000, 8000], [3000, 10_000]]) {
  test(`a route that always needs ${latency} ms shows a change every ${period} ms without a pause`, async (t) => {
    const site = Object.assign(new Site(t), { latency });
    const query = site.query();
    await site.pass(8000, 500);
    const seen = watch(query);
    for (let value = 2; value < 22; value++) {
      site.change(value);
      await site.pass(latency + 1750, 250);
      assert.equal(query.data, value);
      await site.pass(period - latency - 1750, 1000);
    }
    assert.deepEqual(seen.filter((text) => !text.startsWith("current")), []);
  });
}

test("calls of reload share a load, which follows the running one", async (t) => {
  const { site, query, seen } = await opened(t);
  site.latency = 500;
  query.reload(new Event("click"));
  await site.pass(100);
  site.value = 2;
  for (let i = 0; i < 10; i++) query.reload();
  await site.pass(1000);
  assert.deepEqual([seen, site.loads.length], [["current 2"], 3]);
});

test("reload takes another load, whose data the previous one cannot replace", async (t) => {
  const { site, query, seen } = await opened(t);
  site.latency = 500;
  query.reload();
  await site.pass(100);
  query.reload({ load: () => "other" });
  assert.equal(stateOf(query), "stale: catching up");
  await site.pass(1000);
  assert.deepEqual([seen.at(-1), site.loads[1].signal.aborted], ['current "other"', true]);
  assert.throws(() => query.reload("/other"), /pass another URL as \{ load: url \}/);
});

test("reload takes other topics, and keeps the channels that stay", async (t) => {
  const { site, query } = await opened(t, {}, ["project:1", "project:2"]);
  query.reload({ topics: ["project:2", "project:3"] });
  assert.equal(query.status, "stale");
  await site.pass(5000);
  assert.deepEqual([[...site.joined.keys()], site.joins.length], [["project:2", "project:3"], 3]);
  assert.deepEqual([stateOf(query), site.loads.length], ["current", 2]);
});

test("listeners and an onError that throw stop nothing", async (t) => {
  const { site, query, seen } = await opened(t, { onError: () => assert.fail("onError") });
  query.onChange(() => assert.fail("render"));
  query.onChange(async () => assert.fail("render"));
  const later = watch(query);
  site.failure = httpError(500);
  query.reload();
  await site.pass(0);
  [site.failure, site.value] = [null, 2];
  await site.pass(1100);
  assert.deepEqual([seen.at(-1), later.at(-1), new Set(site.errors)], ["current 2", "current 2", new Set(["onError"])]);
});

test("a hidden tab does not load, says so, and catches up at once", async (t) => {
  const tab = browser(t);
  const { site, seen } = await opened(t);
  tab.hide();
  site.change(2);
  await site.pass(600_000, 1000);
  assert.deepEqual([seen, site.loads.length], [["stale: catching up 1"], 1]);
  tab.show();
  await site.pass(0);
  assert.deepEqual([seen.at(-1), site.loads.length], ["current 2", 2]);
  tab.hide();
  await site.pass(5000);
  tab.show();
  await site.pass(5000);
  assert.deepEqual([seen.length, site.loads.length], [2, 2]);
});

test("a tab that opens in the background loads when it is shown", async (t) => {
  const tab = browser(t, "hidden");
  const site = new Site(t);
  const query = site.query();
  const seen = watch(query);
  await site.pass(100_000, 1000);
  assert.equal(site.loads.length, 0);
  tab.show();
  await site.pass(0);
  assert.deepEqual(seen, ["loading undefined", "current 1"]);
});

test("a device that has slept is stale at once, and loads without any event", async (t) => {
  const { site, query } = await opened(t);
  site.value = 2;
  sleep(t, 3_600_000);
  assert.equal(query.status, "stale");
  await site.pass(5100);
  assert.deepEqual([query.data, stateOf(query), site.loads.length], [2, "current", 2]);
});

for (const kind of ["query", "list"]) {
  test(`after a sleep, a ${kind} does not trust a connection that only seems open`, async (t) => {
    const site = Object.assign(new Site(t, { expectedUser: "ada" }), { value: [] });
    const options = { load: site.load, refresh: 60_000, ...(kind === "list" && { event: "item" }) };
    const live = site.client[kind]("project:1", options);
    const seen = watch(live);
    await site.pass(100);
    [site.conn, site.user, site.value] = [null, "bob", [{ id: "of bob" }]];
    sleep(t, 3_600_000);
    await site.pass(30_000);
    assert.deepEqual([seen.filter((text) => /^current.*bob/.test(text)), live.items ?? live.data ?? []], [[], []]);
  });
}

test("a result that has waited for a frozen tab is not current", async (t) => {
  const { site, query, seen } = await opened(t);
  site.latency = 100;
  query.reload();
  await site.pass(0);
  site.value = 2;
  sleep(t, 3_600_000);
  await site.pass(1000);
  assert.deepEqual(seen.filter((text) => text.startsWith("current")), ["current 2"]);
});

test("a page from the back-forward cache loads nothing with the next user's cookie", async (t) => {
  const tab = browser(t);
  const { site, query } = await opened(t, {}, "project:1", { expectedUser: "ada" });
  tab.hide();
  tab.fire("pagehide");
  [site.user, site.value] = ["bob", "of bob"];
  sleep(t, 3_600_000);
  tab.show();
  tab.fire("pageshow");
  await site.pass(200_000, 500);
  assert.deepEqual([query.data, query.status, site.loads.length], [1, "stale", 1]);
  [site.user, site.value] = ["ada", 2];
  await site.pass(12_000);
  assert.deepEqual([query.data, stateOf(query)], [2, "current"]);
});

test("what was loaded without Skein is dropped if the cookie turns out to be another user's", async (t) => {
  const { site, query, seen } = await opened(t, {}, "project:1", { expectedUser: "ada" });
  site.isDown = true;
  site.drop();
  [site.user, site.value] = ["bob", "of bob"];
  await site.pass(70_000);
  site.isDown = false;
  await site.pass(11_000);
  assert.deepEqual([query.data, stateOf(query)], [undefined, "loading: another user"]);
  assert.deepEqual(seen.filter((text) => text.startsWith("current")), []);
});

for (const topics of ["project:1", []]) {
  test(`the next user of a client sees nothing of the previous one, with [${topics}]`, async (t) => {
    const { site, query, seen } = await opened(t, {}, topics);
    [site.latency, site.value] = [2000, "late, of ada"];
    query.reload();
    await site.pass(0);
    [site.user, site.value, site.latency] = ["bob", "of bob", 3000];
    site.drop();
    await site.pass(1100);
    assert.deepEqual([query.data, query.status], [undefined, "loading"]);
    await site.pass(10_000);
    assert.deepEqual(seen.filter((text) => /^current|ada/.test(text)), ['current "of bob"']);
  });
}

test("without Skein, a query does not load once the token is another user's", async (t) => {
  const tokenOf = (sub) => `e30.${Buffer.from(JSON.stringify({ sub })).toString("base64url")}.x`;
  let user = "ada";
  const { site, query } = await opened(t, {}, "project:1", { expectedUser: "ada", getToken: () => tokenOf(user) });
  [site.isDown, site.value, user] = [true, "of bob", "bob"];
  site.drop();
  await site.pass(200_000, 1000);
  assert.deepEqual([query.data, stateOf(query), site.loads.length], [1, "stale: not connected", 1]);
});

test("a client that the page has disconnected does not load", async (t) => {
  const { site, query } = await opened(t);
  site.client.disconnect();
  site.value = 2;
  await site.pass(200_000, 5000);
  assert.deepEqual([site.loads.length, stateOf(query)], [1, "stale: not connected"]);
  site.client.connect();
  await site.pass(2000);
  assert.deepEqual([query.data, stateOf(query)], [2, "current"]);
});
