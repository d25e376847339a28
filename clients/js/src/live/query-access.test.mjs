// What queries and lists tell a page whose user loses access and regains it, with a mocked clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Site, stateOf } from "../testing/scripted-query.mjs";

const httpError = (status) => Object.assign(new Error(`status ${status}`), { status });
const close = (site) => site.write(site.joined.get("project:1"), null, "project:1", "phx_close", {});

/** refused returns a query or a list that has data, and whose route has since responded with a status. */
async function refused(t, kind, status) {
  const site = Object.assign(new Site(t, { expectedUser: "ada" }), { value: [{ id: 1 }] });
  const options = { load: site.load, refresh: 5000, ...(kind === "list" && { event: "item" }) };
  const live = site.client[kind]("project:1", options);
  await site.pass(100);
  site.failure = httpError(status);
  await site.pass(6000, 1000);
  const statuses = new Set();
  live.onChange(() => statuses.add(live.error?.status));
  return { site, live, statuses };
}

const laterProblems = {
  "a closed channel": close,
  "a rejected join": (site) => (site.rejections.set("project:1", "not allowed"), site.drop()),
  "an outage of Skein": (site) => ((site.isDown = true), site.drop()),
  "a gap": (site) => site.crash(),
  "a network error": (site) => (site.failure = new TypeError("fetch failed")),
  "the status 500": (site) => (site.failure = httpError(500)),
  "the status 401": (site) => (site.failure = httpError(401)),
  "a load that hangs": (site) => (site.latency = Infinity),
  "another URL": (site, live) => live.reload({ load: () => new Promise(() => {}) }),
  "another user": (site) => ((site.user = "bob"), site.drop()),
};
for (const kind of ["query", "list"]) {
  for (const [name, begin] of Object.entries(laterProblems)) {
    test(`the refusal of a ${kind} outlasts ${name}`, async (t) => {
      const { site, live, statuses } = await refused(t, kind, 404);
      begin(site, live);
      await site.pass(30_000, 1000);
      assert.deepEqual([...statuses], [404]);
      if (name === "another user") assert.equal(stateOf(live), "stale: another user");
    });
  }

  test(`the refusal of a ${kind} ends with a stronger one, or with a load that succeeds`, async (t) => {
    const { site, live, statuses } = await refused(t, kind, 401);
    for (const failure of [httpError(403), null]) {
      site.failure = failure;
      await site.pass(10_000, 1000);
    }
    assert.deepEqual([[...statuses], stateOf(live)], [[401, 403, undefined], "current"]);
  });
}

test("a user who never was a member sees the route's status, until the query gets another route", async (t) => {
  const site = Object.assign(new Site(t), { failure: httpError(404) });
  site.rejections.set("project:1", "not allowed");
  const query = site.query();
  await site.pass(100);
  assert.deepEqual([stateOf(query), query.error.status], ["loading: status 404", 404]);
  query.reload({ load: () => new Promise(() => {}) });
  assert.equal(query.error.status, undefined);
});

test("a query learns of a removal from the close alone, and follows its topic again after a return", async (t) => {
  const site = new Site(t);
  const query = site.query(["project:1", "users"]);
  await site.pass(100);
  site.failure = httpError(403);
  close(site);
  await site.pass(1300);
  assert.equal(query.error.status, 403);
  await site.pass(200_000, 5000);
  assert.equal(site.joins.length, 2);
  site.failure = null;
  await site.pass(65_000, 1000);
  site.change(2);
  await site.pass(3000);
  assert.deepEqual([query.data, stateOf(query), site.joins.length], [2, "current", 3]);
});

for (const changes of [undefined, { topics: "project:1" }]) {
  test(`reload(${JSON.stringify(changes) ?? ""}) joins a closed topic again`, async (t) => {
    const site = new Site(t);
    const query = site.query();
    await site.pass(100);
    close(site);
    await site.pass(5000);
    assert.deepEqual([stateOf(query), site.joins.length], ["stale: channel closed", 1]);
    query.reload(changes);
    await site.pass(5000);
    site.change(2);
    await site.pass(2000);
    assert.deepEqual([query.data, stateOf(query), site.joins.length], [2, "current", 2]);
  });
}

test("a query learns of a removal and of a return from its joins alone", async (t) => {
  const site = new Site(t);
  const query = site.query();
  await site.pass(100);

  site.failure = httpError(403);
  site.rejections.set("project:1", "no member");
  site.drop();
  await site.pass(3000);
  assert.equal(query.error.status, 403);

  await site.pass(200_000, 5000);
  site.failure = null;
  site.rejections.clear();
  while (site.joined.size === 0) await site.pass(500);
  await site.pass(1300);
  assert.equal(stateOf(query), "current");
});

for (const [reason, loads] of [["no member", 2], ["unavailable", 1], ["token expired", 1], ["token invalid", 1]]) {
  test(`a query has loaded ${loads} times after many joins have failed with "${reason}"`, async (t) => {
    const site = new Site(t);
    const query = site.query("project:1", { refresh: Infinity });
    await site.pass(100);

    site.rejections.set("project:1", reason);
    site.drop();
    await site.pass(30_000, 1000);
    site.rejections.clear();
    await site.pass(60_000, 1000);
    assert.deepEqual([stateOf(query), site.loads.length], ["current", loads]);
  });
}
