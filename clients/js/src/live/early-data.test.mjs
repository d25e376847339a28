// The options initialData and loadEarly, for queries and for lists.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { everybody } from "../index.js";
import { Site, browser, stateOf, watch } from "../testing/scripted-query.mjs";

const tokenOf = (sub) => `e30.${Buffer.from(JSON.stringify({ sub })).toString("base64url")}.x`;
const after = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));
const rows = (n) => [{ id: 1, n }];

/** slowSite returns a site whose token takes 400 ms, and whose route takes 100 ms. */
function slowSite(t, options) {
  const getToken = () => after(400).then(() => tokenOf(site.user));
  const site = Object.assign(new Site(t, { getToken, ...options }), { latency: 100, value: rows(1) });
  return site;
}

const kinds = {
  query: (site, options) => site.query("project:1", options),
  list: (site, options) => site.client.list("project:1", { event: "item", load: site.load, ...options }),
};
const shownBy = (live) => `${stateOf(live)} ${(live.items ?? live.data)?.[0]?.n}`;

for (const [kind, open] of Object.entries(kinds)) {
  describe(kind, () => {
    test("by default, the only load follows the join", async (t) => {
      const site = slowSite(t);
      const live = open(site);
      await site.pass(400);
      assert.equal(shownBy(live), "loading undefined");
      await site.pass(100);
      assert.equal(shownBy(live), "current 1");
      await site.pass(10_000);
      assert.equal(site.loads.length, 1);
    });

    test("initialData is there at once, costs no request, and is stale until the load after the join", async (t) => {
      const site = slowSite(t, { expectedUser: "ada" });
      const live = open(site, { initialData: rows(0), renderedFor: "ada" });
      assert.equal(shownBy(live), "stale: not connected 0");
      await site.pass(400);
      assert.equal(shownBy(live), "stale: catching up 0");
      await site.pass(100);
      assert.equal(shownBy(live), "current 1");
      await site.pass(10_000);
      assert.equal(site.loads.length, 1);
    });

    test("loadEarly shows data before the connection, and is current as soon as the default", async (t) => {
      const site = slowSite(t);
      const live = open(site, { loadEarly: true });
      await site.pass(100);
      assert.equal(shownBy(live), "stale: not connected 1");
      site.value = rows(2); // no message announces this change
      await site.pass(300);
      assert.equal(shownBy(live), "stale: catching up 1");
      await site.pass(100);
      assert.equal(shownBy(live), "current 2");
      await site.pass(10_000);
      assert.equal(site.loads.length, 2);
    });

    test("a slow early load is never current, and never replaces a later result", async (t) => {
      const site = Object.assign(slowSite(t), { latency: 2000 });
      const seen = watch(open(site, { loadEarly: true }));
      await site.pass(100);
      Object.assign(site, { latency: 100, value: rows(2) });
      await site.pass(10_000);
      assert.deepEqual(seen.filter((line) => line.startsWith("current")), ['current [{"id":1,"n":2}]']);
      assert.match(seen.at(-1), /^current/);
      assert.equal(site.loads.length, 2);
    });

    test("on an open connection, loadEarly does not wait for the join, and misses no change before it", async (t) => {
      const site = slowSite(t);
      await site.pass(500);
      site.rejections.set("project:1", null);
      const live = open(site, { loadEarly: true });
      await site.pass(100);
      assert.match(shownBy(live), /^stale: .* 1$/);
      site.value = rows(2);
      site.rejections.clear();
      site.drop();
      await site.pass(3000);
      assert.equal(shownBy(live), "current 2");
    });

    test("in a topic that is joined already, loadEarly costs no second request", async (t) => {
      const site = slowSite(t);
      site.client.join("project:1");
      await site.pass(500);
      const live = open(site, { loadEarly: true });
      await site.pass(10_000);
      assert.deepEqual([shownBy(live), site.loads.length], ["current 1", 1]);
    });

    test("while Skein is down, the early load is not repeated", async (t) => {
      const site = Object.assign(slowSite(t), { isDown: true });
      const live = open(site, { loadEarly: true });
      await site.pass(30_000);
      assert.deepEqual([shownBy(live), site.loads.length], ["stale: not connected 1", 1]);
    });

    test("a failed early load is reported, and the join still loads", async (t) => {
      const site = Object.assign(slowSite(t), { failure: new Error("failed") });
      const live = open(site, { loadEarly: true });
      await site.pass(100);
      site.failure = null;
      await site.pass(3000);
      assert.deepEqual([shownBy(live), site.errors, site.loads.length], ["current 1", ["failed"], 2]);
    });

    test("no early load begins before connect, or in a hidden tab", async (t) => {
      const tab = browser(t, "hidden");
      const site = Object.assign(slowSite(t), { isDown: true });
      site.client.disconnect();
      open(site, { loadEarly: true });
      tab.show();
      await site.pass(1000);
      tab.hide();
      site.client.connect();
      await site.pass(1000);
      assert.equal(site.loads.length, 0);
      tab.show();
      await site.pass(0);
      assert.equal(site.loads.length, 1);
    });

    const relogin = (user) => (site) => {
      site.client.disconnect();
      site.user = user;
      site.client.connect();
    };
    const isBob = (site) => (site.user = "bob");
    const opaqueToken = () => after(400).then(() => "opaque");
    const down = (site) => (site.isDown = true);
    const wait = (site) => site.pass(500);
    const refuseTokens = () => fetch.mock.mockImplementation(async () => new Response("", { status: 401 }));

    // Each row has whether the data stays, the options of the client, and what happens once the data is shown.
    const eventsOf = {
      initialData: {
        "the edge refuses another user": [false, { expectedUser: "ada", getToken: opaqueToken }, isBob],
        "the token is another user's while Skein is down": [false, { expectedUser: "" }, down],
        "the token route reports a logout": [false, { expectedUser: "ada", getToken: "/token" }, refuseTokens],
        "the client is closed": [false, { expectedUser: "ada" }, (site) => site.client.close()],
        "the expected user connects again before the first token": [true, { expectedUser: "ada" }, relogin("ada")],
      },
      loadEarly: {
        "the client is closed": [false, {}, (site) => site.client.close()],
        "the token route reports a logout": [false, { getToken: "/token" }, refuseTokens],
        "another user connects before the first token": [false, {}, relogin("bob")],
        "another user connects before the first connection": [false, {}, down, wait, relogin("bob")],
        "the same user connects again": [true, {}, down, wait, relogin("ada")],
      },
    };
    for (const [option, events] of Object.entries(eventsOf)) {
      for (const [name, [stays, options, ...steps]] of Object.entries(events)) {
        test(`the data of ${option} ${stays ? "stays" : "is dropped"} if ${name}`, async (t) => {
          t.mock.method(globalThis, "fetch", async () => new Response("", { status: 500 }));
          const site = slowSite(t, options);
          const live = open(site, { [option]: option === "loadEarly" || rows(1), renderedFor: options.expectedUser });
          await site.pass(100);
          assert.equal(shownBy(live), "stale: not connected 1");

          site.latency = Infinity;
          for (const step of steps) await step(site);
          await site.pass(2000);
          assert.match(shownBy(live), stays ? /^stale.* 1$/ : /^loading.* undefined$/);
        });
      }
    }

    /** sawData returns a function that reports whether a listener has seen the rows with a number. */
    function sawData(live) {
      const seen = watch(live);
      return (n) => seen.some((line) => line.includes(`"n":${n}`));
    }

    /** openEarly is like sawData for a new screen. Only the result of its early load has the number 1. */
    async function openEarly(site) {
      const saw = sawData(open(site, { loadEarly: true }));
      await site.pass(0);
      site.value = rows(3);
      return saw;
    }

    test("with expectedUser, the early result waits for that user's token, and then outlasts an outage", async (t) => {
      const site = Object.assign(slowSite(t, { expectedUser: "ada" }), { isDown: true });
      const live = open(site, { loadEarly: true });
      await site.pass(300);
      assert.equal(shownBy(live), "loading undefined");
      await site.pass(100);
      assert.equal(shownBy(live), "stale: not connected 1");
      await site.pass(30_000);
      assert.deepEqual([shownBy(live), site.loads.length], ["stale: not connected 1", 1]);

      site.user = "bob";
      await site.pass(30_000);
      assert.match(shownBy(live), /^loading.* undefined$/);
    });

    test("an early result that follows the user's token waits for nothing", async (t) => {
      const site = Object.assign(slowSite(t, { expectedUser: "ada" }), { isDown: true, latency: 500 });
      const live = open(site, { loadEarly: true });
      await site.pass(500);
      assert.equal(shownBy(live), "stale: not connected 1");
    });

    test("if the token names nobody, the early result waits for the edge, but not for the next load", async (t) => {
      const site = slowSite(t, { expectedUser: "ada", getToken: opaqueToken });
      const live = open(site, { loadEarly: true });
      await site.pass(300);
      assert.equal(shownBy(live), "loading undefined");
      site.value = rows(2);
      await site.pass(100);
      assert.equal(shownBy(live), "stale: catching up 1");
      await site.pass(100);
      assert.deepEqual([shownBy(live), site.loads.length], ["current 2", 2]);
    });

    const logins = { "a JWT": {}, "another token": { getToken: opaqueToken }, "a cookie": { getToken: null } };
    for (const [login, options] of Object.entries(logins)) {
      for (const isDown of [false, true]) {
        test(`with ${login}, Ada never sees Bob's early result${isDown ? " from an outage" : ""}`, async (t) => {
          const site = Object.assign(slowSite(t, { expectedUser: "ada", ...options }), { user: "bob", isDown });
          if (isDown) site.conn = null; // an attempt that fails at once would leave no time for an early load
          const saw = await openEarly(site);
          if (isDown) assert.equal(site.loads.length, 1);
          await site.pass(100_000, 500);
          Object.assign(site, { user: "ada", value: rows(2), isDown: false });
          await site.pass(30_000, 500);
          assert.deepEqual([saw(1), saw(2)], [false, true]);
        });
      }
    }

    test("the token of a lost connection does not vouch for a later early result", async (t) => {
      const site = slowSite(t, { expectedUser: "ada" });
      await site.pass(1000);
      Object.assign(site, { user: "bob" }).drop();

      // Between two attempts, a query without any data would make its usual load instead of an early one.
      const rendered = kind === "query" && { initialData: rows(0), renderedFor: everybody };
      const saw = sawData(open(site, { loadEarly: true, ...rendered }));
      await site.pass(10_000);
      assert.deepEqual([site.loads.length, saw(1)], [1, false]);
    });

    test("a connection that may be dead does not vouch for an early result", async (t) => {
      const tab = browser(t);
      const site = slowSite(t, { expectedUser: "ada" });
      await site.pass(1000);
      Object.assign(site, { user: "bob", conn: null });
      tab.fire("offline");
      const saw = await openEarly(site);
      assert.equal(site.loads.length, 1);
      await site.pass(90_000, 500);
      assert.equal(saw(1), false);
    });

    test("an early load of the previous user is aborted", async (t) => {
      const site = Object.assign(slowSite(t), { latency: 300 });
      const seen = watch(open(site, { loadEarly: true }));
      await site.pass(100);
      site.value = rows(2);
      relogin("bob")(site);
      await site.pass(3000);
      assert.ok(site.loads[0].signal.aborted);
      assert.deepEqual([seen.filter((line) => line.includes('"n":1')), seen.at(-1)], [[], 'current [{"id":1,"n":2}]']);
    });

    test("invalid values are rejected", (t) => {
      const site = slowSite(t);
      assert.throws(() => open(site, { initialData: () => [] }), /initialData must be the data itself/);
      assert.throws(() => open(site, { initialData: Promise.resolve([]) }), /initialData must be the data itself/);
      assert.throws(() => open(site, { loadEarly: "false" }), /loadEarly must be true or false/);
    });
  });
}

for (const initialData of [null, 0, false, "", []]) {
  test(`${JSON.stringify(initialData)} is data of a query`, (t) => {
    const { data, status } = slowSite(t).query("project:1", { initialData, renderedFor: everybody });
    assert.deepEqual([data, status], [initialData, "stale"]);
  });
}

test("a query keeps the object of initialData if the load returns the same JSON", async (t) => {
  const site = slowSite(t);
  const initialData = rows(1);
  const query = site.query("project:1", { initialData, renderedFor: everybody });
  await site.pass(500);
  assert.equal(query.status, "current");
  assert.equal(query.data, initialData);
});

test("the load after the join respects the Retry-After of the early one", async (t) => {
  const site = Object.assign(slowSite(t), { latency: 500 });
  site.failure = Object.assign(new Error("busy"), { status: 429, retry_after_ms: 20_000 });
  site.query("project:1", { loadEarly: true });
  await site.pass(20_000);
  assert.equal(site.loads.length, 1);
});

test("a list sorts its initialData and hides deletions, and its first load replaces all of it", async (t) => {
  const site = Object.assign(slowSite(t), { value: [{ id: 1, version: 1 }] });
  const initialData = [{ id: 1, version: 5 }, { id: 2, deleted: true }, { id: 3 }];
  const list = kinds.list(site, { initialData, renderedFor: everybody, sort: "-id" });
  assert.deepEqual(list.items, [{ id: 3 }, { id: 1, version: 5 }]);
  await site.pass(500);
  assert.deepEqual(list.items, site.value);
});

test("a list rejects initialData that no load could return, and joins nothing", async (t) => {
  const site = slowSite(t);
  const open = (initialData) => kinds.list(site, { initialData, renderedFor: "ada" });
  assert.throws(() => open(null), /initialData of "project:1": it must be an array/);
  assert.throws(() => open([{}]), /initialData of "project:1": an item has no id/);
  await site.pass(1000);
  assert.deepEqual(site.joins, []);
});
