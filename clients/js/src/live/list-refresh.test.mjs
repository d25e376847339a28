// The loads that a live list runs in the background, with a mocked clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Site, browser, stateOf, watch } from "../testing/scripted-query.mjs";

const rows = (count) => Array.from({ length: count }, (_, i) => ({ id: i + 1, version: 1 }));
const idsOf = (list) => list.items.map(({ id }) => id);

/** opened returns a site whose value is a table, and a list of its last rows. */
async function opened(t, table, { limit = Infinity, ...options } = {}) {
  const site = Object.assign(new Site(t), { value: table });
  const load = async (signal) => (await site.load(signal)).slice(-limit);
  const list = site.client.list("room:1", { event: "item", load, refresh: 3600_000, ...options });
  const seen = watch(list);
  await site.pass(100);
  seen.length = 0;
  const send = (item) => site.publish("room:1", "item", item);
  function remove(...ids) {
    site.value = site.value.filter(({ id }) => !ids.includes(id));
    for (const id of ids) send({ id, version: 2, deleted: true });
  }
  return { site, list, seen, send, remove };
}

test("by default, a list shows an unpublished change after a minute, but loads only while it is visible", async (t) => {
  const tab = browser(t);
  const { site, list } = await opened(t, rows(1), { refresh: undefined });
  site.value = rows(2);
  await site.pass(59_000, 1000);
  assert.deepEqual(idsOf(list), [1]);
  await site.pass(8000, 1000);
  assert.deepEqual([idsOf(list), site.loads.length], [[1, 2], 2]);

  tab.hide();
  await site.pass(600_000, 5000);
  assert.equal(site.loads.length, 2);
});

test("Infinity turns the refresh off", async (t) => {
  const { site, seen, send } = await opened(t, rows(2), { refresh: Infinity });
  send({ id: 1, version: 0 });
  await site.pass(600_000, 5000);
  assert.deepEqual([site.loads.length, seen], [1, []]);
});

test("a refresh repairs the list, and renders only if it differs", async (t) => {
  const { site, list, seen } = await opened(t, rows(2), { refresh: 60_000 });
  const { items } = list;
  site.latency = 500;
  await site.pass(70_000);
  assert.deepEqual([site.loads.length, seen, list.items === items], [2, [], true]);
  site.value = [{ id: 2, version: 0 }];
  await site.pass(70_000);
  assert.deepEqual(seen, ['current [{"id":2,"version":0}]']);
});

test("messages apply during a refresh, and survive its older result", async (t) => {
  const { site, list, send } = await opened(t, rows(3), { refresh: 10_000 });
  site.latency = 5000;
  await site.pass(11_000);
  const messages = [{ id: 1, version: 2 }, { id: 2, deleted: true }, { id: 4, version: 1 }];
  [...messages].reverse().forEach(send);
  for (const time of [100, 5000]) {
    await site.pass(time);
    assert.deepEqual([list.items, stateOf(list)], [[messages[0], rows(3)[2], messages[2]], "current"]);
  }
  assert.equal(site.loads.length, 2);
});

for (const [fault, state] of [[{ failure: new Error("down") }, "down"], [{ latency: Infinity }, "catching up"]]) {
  test(`a list whose refresh does not succeed is stale: ${state}`, async (t) => {
    const { site, list, seen } = await opened(t, [], { refresh: 10_000 });
    Object.assign(site, fault);
    await site.pass(17_100);
    assert.deepEqual(seen, [`stale: ${state} []`]);
    Object.assign(site, { failure: null, latency: 0 });
    await site.pass(11_000);
    assert.equal(stateOf(list), "current");
  });
}

test("the load after a gap replaces a refresh that is running", async (t) => {
  const { site, list } = await opened(t, rows(1), { refresh: 10_000 });
  site.latency = 5000;
  await site.pass(11_000);
  [site.latency, site.value] = [0, rows(2)];
  site.crash();
  await site.pass(8000);
  assert.deepEqual([idsOf(list), stateOf(list), site.loads.length], [[1, 2], "current", 3]);
});

test("a hidden list applies messages, and refreshes when it is shown", async (t) => {
  const tab = browser(t);
  const { site, list, send } = await opened(t, [], { refresh: 60_000 });
  tab.hide();
  site.value = rows(2);
  send(site.value[0]);
  await site.pass(600_000, 5000);
  assert.deepEqual([idsOf(list), stateOf(list), site.loads.length], [[1], "stale: catching up", 1]);
  tab.show();
  await site.pass(100);
  assert.deepEqual([idsOf(list), stateOf(list)], [[1, 2], "current"]);
});

test("a limited list fills up again, until the table has no more", async (t) => {
  const { site, list, seen, remove } = await opened(t, rows(8), { limit: 3 });
  const steps = [[[8], [5, 6, 7], 2], [[5, 6, 7], [2, 3, 4], 3], [[3, 4], [1, 2], 4], [[2], [1], 4]];
  for (const [ids, left, loads] of steps) {
    remove(...ids);
    await site.pass(2000);
    assert.deepEqual([idsOf(list), site.loads.length], [left, loads]);
  }
  assert.deepEqual(seen.filter((text) => !text.startsWith("current")), []);
});

for (const [refresh, ids, loads] of [[60_000, [4, 5, 6], 2], [undefined, [6], 1], [Infinity, [6], 1]]) {
  test(`a list with the refresh ${refresh} ${loads > 1 ? "refills" : "does not refill"} at once`, async (t) => {
    const { site, list, remove } = await opened(t, rows(8), { limit: 3, refresh });
    remove(7, 8);
    await site.pass(55_000, 5000);
    assert.deepEqual([idsOf(list), stateOf(list), site.loads.length], [ids, "current", loads]);
  });
}

test("a list with the refresh Infinity never refills", async (t) => {
  const { site, list, remove } = await opened(t, rows(8), { limit: 3, refresh: Infinity });
  remove(7, 8);
  await site.pass(600_000, 5000);
  assert.deepEqual([idsOf(list), site.loads.length], [[6], 1]);
});

test("by default, deletions and late messages cause no load besides the refresh, which refills", async (t) => {
  const { site, list, send, remove } = await opened(t, rows(100), { limit: 10, refresh: undefined });
  for (let id = 100; id > 75; id--) {
    remove(id);
    send({ id, version: 1 });
    await site.pass(2000, 500);
  }
  assert.equal(site.loads.length, 1);
  await site.pass(17_000, 1000);
  assert.deepEqual([list.items.length, stateOf(list), site.loads.length], [10, "current", 2]);
});

test("a deletion during a refill causes another", async (t) => {
  const { site, list, remove } = await opened(t, rows(8), { limit: 3 });
  site.latency = 1500;
  remove(8);
  await site.pass(1450, 50);
  remove(7);
  await site.pass(10_000);
  assert.deepEqual([idsOf(list), stateOf(list)], [[4, 5, 6], "current"]);
});

for (const [latency, period, most] of [[0, 250, 12], [1000, 1000, 20]]) {
  test(`refills of ${latency} ms that follow each other get the pauses of a busy topic`, async (t) => {
    const { site, list, remove } = await opened(t, rows(300), { limit: 20 });
    site.latency = latency;
    for (let id = 300; id > 240; id--) {
      remove(id);
      await site.pass(period, 250);
    }
    assert.ok(site.loads.length <= most, `${site.loads.length} loads`);
    await site.pass(45_000, 500);
    assert.deepEqual([list.items.length, stateOf(list)], [20, "current"]);
  });
}

test("a list fills up if its route returns the deleted rows besides its limit", async (t) => {
  const site = new Site(t);
  const table = rows(30);
  const load = () => [...table.filter((row) => !row.deleted).slice(-10), ...table.filter((row) => row.deleted)];
  const list = site.client.list("room:1", { event: "item", load, refresh: 3600_000 });
  await site.pass(100);
  for (let id = 30; id > 25; id--) {
    site.publish("room:1", "item", (table[id - 1] = { id, version: 2, deleted: true }));
    await site.pass(5000, 500);
  }
  assert.deepEqual(idsOf(list), [16, 17, 18, 19, 20, 21, 22, 23, 24, 25]);
});

test("deletions cost a list without a limit one load, and a list that has grown none", async (t) => {
  const { site, remove, send } = await opened(t, rows(100));
  site.value = rows(101);
  send(site.value.at(-1));
  remove(101);
  await site.pass(40_000);
  assert.equal(site.loads.length, 1);
  for (let id = 1; id < 100; id++) {
    remove(id);
    await site.pass(1000);
  }
  assert.equal(site.loads.length, 2);
});

test("a refill from a lagging replica does not undo the deletion", async (t) => {
  const { site, list, send } = await opened(t, rows(2));
  send({ id: 2, deleted: true });
  await site.pass(2000);
  assert.deepEqual([idsOf(list), site.loads.length], [[1], 2]);
});

test("with refresh, a version that goes down shows within seconds, but late messages cause no flood", async (t) => {
  const { site, list, send } = await opened(t, [{ id: 1, version: "2.0" }], { refresh: 60_000 });
  site.value = [{ id: 1, version: "1.9" }];
  send(site.value[0]);
  await site.pass(5100);
  assert.deepEqual(list.items, site.value);
  for (let i = 0; i < 50; i++) {
    send({ id: 1, version: 1 });
    await site.pass(1000);
  }
  assert.equal(site.loads.length, 2);
});

test("a list is stale while a message waits behind a slow listener, but not behind a quick one", async (t) => {
  const { site, list, seen, send } = await opened(t, []);
  list.channel.on("typing", ({ time }) => new Promise((resolve) => setTimeout(resolve, time)));
  for (const time of [100, 3000]) {
    site.publish("room:1", "typing", { time });
    send({ id: time });
    await site.pass(4000, 50);
  }
  assert.deepEqual(seen, [
    'current [{"id":100}]', 'stale: catching up [{"id":100}]', 'current [{"id":100},{"id":3000}]',
  ]);
});
