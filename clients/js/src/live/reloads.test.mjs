// The promise of reload, and its effect on a closed channel, with a mocked clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Site, browser, stateOf, watch } from "../testing/scripted-query.mjs";

/** opened returns a current query or list. The result of its reload gets what the listener saw last when it ended. */
async function opened(t, kind, options) {
  const tokens = { count: 0, fails: false };
  const getToken = () => (tokens.fails ? Promise.reject(new Error("no token")) : `token-${++tokens.count}`);
  const site = Object.assign(new Site(t, { getToken, ...options }), { value: [{ id: 1 }] });
  const liveOptions = { load: site.load, params: { a: 1 }, ...(kind === "list" && { event: "item" }) };
  const live = site.client[kind]("project:1", liveOptions);
  const seen = watch(live);
  await site.pass(100);

  function reload() {
    const result = { shown: "pending" };
    live.reload().then((succeeded) => Object.assign(result, { succeeded, shown: seen.at(-1) }));
    return result;
  }
  return { site, live, tokens, reload };
}

async function removed(t, kind) {
  const page = await opened(t, kind);
  page.site.closeChannel();
  await page.site.pass(70_000, 5000);
  assert.deepEqual([stateOf(page.live), page.site.joins.length], ["stale: removed", 1]);
  page.site.value = [{ id: 2 }];
  return page;
}

// Each has the milliseconds within which the promise must resolve.
const obstacles = {
  "a load that fails": [1000, (site) => (site.failure = new Error("failed"))],
  "a load that hangs": [10_500, (site) => (site.latency = Infinity)],
  "leave": [0, (site, live) => live.leave()],
  "close": [0, (site) => site.client.close()],
  "disconnect": [500, (site) => site.client.disconnect()],
  "an outage": [4000, (site) => Object.assign(site, { isDown: true }).drop()],
  "another user": [4000, (site) => Object.assign(site, { user: "bob" }).drop()],
  "a hidden tab": [500, (site, live, tab) => tab.hide()],
};

for (const kind of ["query", "list"]) {
  test(`reload of a ${kind} waits for a load that began after the call`, async (t) => {
    const { site, reload } = await opened(t, kind);
    site.latency = 1000;
    const first = reload();
    await site.pass(500);
    site.value = [{ id: 2 }];
    const second = reload();
    await site.pass(2000);
    assert.match(first.shown, /^current/);
    assert.deepEqual(second, { shown: 'current [{"id":2}]', succeeded: true });
  });

  for (const name of ["a load that fails", "a load that hangs", "leave", "close", "disconnect"]) {
    test(`the result of reload of a ${kind} is false after ${name}`, async (t) => {
      const [limit, begin] = obstacles[name];
      const { site, live, reload } = await opened(t, kind);
      begin(site, live);
      const result = reload();
      await site.pass(limit, 500);
      assert.equal(result.succeeded, false);
    });
  }

  test(`reload of a new ${kind} waits for its first load`, async (t) => {
    const site = Object.assign(new Site(t), { value: [] });
    const live = site.client[kind]("project:1", { load: site.load, ...(kind === "list" && { event: "item" }) });
    await live.reload();
    assert.equal(live.status, "current");
  });

  for (const [name, [limit, begin]] of Object.entries(obstacles)) {
    for (const order of ["before", "after"]) {
      test(`reload of a ${kind} resolves ${order} ${name}`, async (t) => {
        const tab = browser(t);
        const { site, live, reload } = await opened(t, kind, { expectedUser: "ada" });
        site.latency = 500;
        const early = order === "before" ? reload() : null;
        await site.pass(0);
        begin(site, live, tab);
        const result = early ?? reload();
        await site.pass(limit, 500);
        assert.notEqual(result.shown, "pending");
      });
    }
  }

  test(`reload of a closed ${kind} joins with a new token`, async (t) => {
    const { site, reload } = await removed(t, kind);
    const result = reload();
    await site.pass(0);
    assert.equal(result.shown, 'current [{"id":2}]');
    assert.deepEqual([site.joins.length, site.joinParams.token, site.joinParams.a], [2, "token-2", 1]);
  });

  test(`a closed ${kind} never joins with its old token`, async (t) => {
    const { site, live, tokens, reload } = await removed(t, kind);
    tokens.fails = true;
    const result = reload();
    await site.pass(30_000, 500);
    assert.match(result.shown, /^stale/);
    assert.ok(site.joins.length === 1 && site.errors.length < 12, `${site.joins}; ${site.errors}`);
    tokens.fails = false;
    await site.pass(13_000, 500);
    assert.deepEqual([stateOf(live), site.joinParams.token], ["current", "token-2"]);
  });

  test(`a ${kind} that was reloaded too early joins at once with the next reload`, async (t) => {
    const { site, live, reload } = await removed(t, kind);
    site.rejections.set("project:1", "no member");
    const early = reload();
    await site.pass(30_000, 500);
    assert.match(early.shown, kind === "list" ? /^stale: removed/ : /^stale: no member/);
    site.rejections.clear();
    reload();
    await site.pass(0);
    assert.equal(site.joinParams.token, "token-3");
    await site.pass(2000);
    assert.equal(stateOf(live), "current");
  });

  test(`a reload of a ${kind} counts although an earlier one is being refused`, async (t) => {
    const { site, live, reload } = await removed(t, kind);
    let result;
    t.mock.method(site.rejections, "get").mock.mockImplementationOnce(() => {
      result = reload();
      return "no member";
    });
    reload();
    await site.pass(0);
    assert.match(result.shown, /"id":2/);
    assert.equal(site.joinParams.token, "token-3");
    await site.pass(2000);
    assert.equal(stateOf(live), "current");
  });

  for (const reason of ["unavailable", "token invalid"]) {
    test(`a returning ${kind} tries again after "${reason}"`, async (t) => {
      const { site, live, reload } = await removed(t, kind);
      t.mock.method(site.rejections, "get").mock.mockImplementationOnce(() => reason);
      reload();
      await site.pass(5000);
      assert.equal(stateOf(live), "current");
    });
  }

  test(`a closed ${kind} drops its data for another user`, async (t) => {
    const { site, live } = await removed(t, kind);
    Object.assign(site, { user: "bob", latency: Infinity }).drop();
    await site.pass(1100);
    assert.deepEqual([live.status, live.items ?? live.data ?? []], ["loading", []]);
  });

  test(`a closed ${kind} that has left stays away`, async (t) => {
    const { site, live } = await removed(t, kind);
    live.leave();
    await live.reload();
    await site.pass(1000);
    assert.equal(site.joins.length, 1);
  });
}

test("a list that returns keeps its items, handle and listeners, and other handles stay closed", async (t) => {
  const { site, live } = await opened(t, "list");
  const { on, send } = live.channel;
  const other = site.client.join("project:1");
  const typing = [];
  on("typing", (payload) => typing.push(payload));

  for (const id of [2, 3]) {
    site.closeChannel();
    await site.pass(100);
    const { items } = live;
    live.reload();
    assert.deepEqual([live.status, live.items], ["stale", items]);
    await send("say");
    site.publish("project:1", "typing", id);
    site.publish("project:1", "item", { id });
    await site.pass(100);
    assert.deepEqual(live.items, [{ id: 1 }, { id }]);
  }
  assert.deepEqual([typing, other.state, site.errors], [[2, 3], "closed", []]);
});

for (const kind of ["query", "list"]) {
  test(`a listener that returns reload of a ${kind} holds no later message`, async (t) => {
    const { site, live } = await opened(t, kind);
    const seen = [];
    const room = site.client.join("room:1", { onLoad: () => live.reload() });
    room.on("moved", () => live.reload());
    room.on("said", ({ text }) => seen.push(text));
    site.latency = 5000;
    await site.pass(100);

    site.publish("room:1", "moved");
    site.publish("room:1", "said", { text: "hi" });
    await site.pass(100);
    assert.deepEqual(seen, ["hi"]);
  });
}
