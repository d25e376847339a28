// The live list of clients/js, with a mocked clock. list-property.test.mjs compares it with a database.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Storage } from "../testing/scripted-app.mjs";
import { settle } from "../testing/scripted-edge.mjs";
import { ListApp } from "../testing/scripted-list.mjs";

const live = (id, version) => ({ id, version });
const gone = (id, version) => ({ id, version, deleted: true });
const flags = [0, "0", "f", null, 1, "1", "t"];
const numbers = (count, first = 1) => Array.from({ length: count }, (_, i) => first + i);

/** afterGap reconnects with a gap, and responds to the load. */
async function afterGap(app, items) {
  await app.drop();
  await app.rejoin({ recovered: false });
  await app.respond(items);
}

/** device gives the client the events of a page, and returns a function that fires one. */
function device(t) {
  globalThis.window = new EventTarget();
  t.after(() => delete globalThis.window);
  return (name) => globalThis.window.dispatchEvent(new Event(name));
}

for (const [name, loaded, messages, shown] of [
  ["the higher version wins", [live(1, 2)], [live(1, 1), live(2, 3), live(2, 2)], "1.2 2.3"],
  ["a late message does not undo a deletion", [], [gone(1, 3), live(1, 2)], ""],
  ["nor one that the load has", [gone(1, 3)], [live(1, 2)], ""],
  ["a late deletion does not remove a later item", [live(1, 3)], [gone(1, 2)], "1.3"],
  ["an item comes back with a higher version", [live(1, 1)], [gone(1, 2), live(1, 3)], "1.3"],
  ["a deletion wins with an equal version", [live(1, 1), live(2, 1)], [gone(1, 1), gone(2, 2), live(2, 2)], ""],
  ["a deletion without a version covers the known one", [live(1, 2)], [gone(1), live(1, 2)], ""],
  ["without versions, the later message wins", [live(1), live(2)], [gone(1), live(1), gone(2)], "1"],
  ["versions can be strings", [live(1, "9")], [live(1, "10"), live(1, 9)], "1.10"],
  ["large versions stay exact", [live(1, 2n ** 60n + 1n)], [live(1, String(2n ** 60n))], `1.${2n ** 60n + 1n}`],
  ["a number and its text are one id", [live(7, 1), live("10", 1)], [live("7", 2), gone(10, 2)], "7.2"],
  ["any text is an id", [live("__proto__"), live(0)], [live("constructor")], "0 __proto__ constructor"],
  ["drivers spell deleted differently", flags.map((deleted, id) => ({ id, deleted })), [], "0 1 2 3"],
]) {
  test(name, async (t) => {
    const app = await new ListApp(t).start(loaded);
    app.send(...messages);
    assert.deepEqual([app.shown, app.state, app.errors, app.loads], [shown, "current", [], []]);
  });
}

test("a load replaces the list, also with lower versions, and what it lacks stays deleted", async (t) => {
  const app = await new ListApp(t).start([live(1, 5), live(2, 2), live(3, 1)]);
  app.send(gone(3, 2));
  await afterGap(app, [live(1, 4)]);
  app.send(live(2, 2), live(3, 1));
  assert.equal(app.shown, "1.4");
});

test("the backend decides about a message that follows a deletion without a version", async (t) => {
  const app = await new ListApp(t).start([live(1, 1)]);
  app.send(gone(1), live(1, 2));
  assert.deepEqual([app.shown, app.state], ["", "stale: catching up"]);
  await app.respond([]);
  assert.deepEqual([app.shown, app.state], ["", "current"]);
});

for (const [sort, shown] of [
  [undefined, "1 2 3 10"], ["-id", "10 3 2 1"], ["rank", "2 10 1 3"], ["-rank", "3 1 2 10"],
  [(a, b) => (a.id % 2) - (b.id % 2), "2 10 1 3"],
]) {
  test(`the order of ${sort}`, async (t) => {
    const app = await new ListApp(t, { sort }).start([{ id: "10", rank: "9" }, { id: 3, rank: null }]);
    const before = Object.freeze(app.list.items);
    app.send({ id: 1, rank: "10" }, { id: 2, rank: 9 });
    assert.deepEqual([app.shown, before.length, app.list.items === app.list.items], [shown, 2, true]);
  });
}

for (const [sort, titles, shown] of [
  ["title", ["1a", "10", "9"], "3 2 1"],
  [(a, b) => (a.title > b.title ? 1 : -1), ["b", "a", "a"], "2 3 1"],
  [(a, b) => (a.title < b.title ? -1 : 1), ["b", "a", "a"], "2 3 1"],
  [(a, b) => a.title > b.title, ["b", "a", "a"], "2 3 1"],
]) {
  test(`the order of ${sort} does not depend on that of the load`, async (t) => {
    const app = await new ListApp(t, { sort }).start();
    for (const ids of [[1, 2, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]]) {
      await afterGap(app, ids.map((id) => ({ id, title: titles[id - 1] })));
      assert.equal(app.shown, shown);
    }
  });
}

test("a list whose load returns at once is not stale before it is current", async (t) => {
  const app = new ListApp(t, { load: () => [] });
  const states = [];
  app.list.onChange(() => states.push(app.state));
  await app.accept();
  assert.deepEqual(states, ["loading", "current"]);
});

test("messages wait for a load, flow after its failure, and survive the outdated result", async (t) => {
  const app = new ListApp(t);
  await app.accept();
  app.send(live(2));
  assert.deepEqual([app.shown, app.state], ["", "loading"]);
  await app.pass(10_000);
  assert.deepEqual([app.shown, app.loads[0].signal.aborted], ["2", true]);
  assert.equal(app.state, 'loading: onLoad of "room:1" took more than 10000 ms');
  await app.pass(1000);
  app.send(live(3));
  app.loads.reverse();
  await app.respond([live(1), live(2)]);
  await app.respond([live(1)]);
  assert.deepEqual([app.shown, app.state, app.loads], ["1 2 3", "current", []]);
});

for (const [result, reason] of [
  [null, /is not an array/], [{ items: [] }, /is not an array/], ["<html>", /is not an array/],
  [[live(2), { _id: 3 }], /an item has no id/], [[null], /an item has no id/], [[live(2 ** 53)], /send it as a string/],
  [[live(2, "2026-01-01")], /the version of item 2 is not a number/],
]) {
  test(`a load of ${JSON.stringify(result)} fails, and changes nothing`, async (t) => {
    const app = await new ListApp(t).start([live(1)]);
    await afterGap(app, result);
    assert.deepEqual([app.shown, app.list.status, app.errors.length], ["1", "stale", 1]);
    assert.match(app.list.error.reason, reason);
    await app.pass(1000);
    await app.respond([live(2)]);
    assert.deepEqual([app.shown, app.state], ["2", "current"]);
  });
}

test("a message without an id is an error until a load has made up for it", async (t) => {
  const app = await new ListApp(t).start();
  app.send({ text: "Hi" }, live(2));
  assert.match(app.state, /^stale: "item" in "room:1": an item has no id/);
  assert.deepEqual([app.shown, app.errors], ["2", [app.list.error.reason]]);
  await app.pass(1000);
  await app.respond([live(1), live(2)]);
  assert.deepEqual([app.shown, app.state], ["1 2", "current"]);
});

test("a sort that throws is reported once, and loses no item", async (t) => {
  const sort = (a, b) => a.name.trim().localeCompare(b.name.trim());
  const app = await new ListApp(t, { sort }).start([{ id: 1, name: "b" }, { id: 2, name: "a" }]);
  for (const id of [3, 4]) {
    app.send({ id });
    assert.match(app.state, /^stale: sort of "room:1"/);
  }
  await settle();
  assert.deepEqual([app.shown, app.errors.length], ["1 2 3 4", 1]);
  app.send(gone(3), gone(4));
  assert.deepEqual([app.shown, app.state], ["2 1", "current"]);
});

test("a listener that throws stops neither the others nor the list", async (t) => {
  const app = await new ListApp(t).start();
  const seen = [];
  app.list.onChange(() => assert.fail("render"));
  const remove = app.list.onChange(() => seen.push(app.shown));
  await settle();
  app.send(live(1));
  await app.pass(1000);
  remove();
  app.send(live(2));
  await app.pass(1000);
  assert.deepEqual([seen, app.errors, app.state], [["", "1"], ["render", "render", "render"], "current"]);
});

test("a burst in separate tasks is sorted and shown a few times", async (t) => {
  let [comparisons, renders, shown] = [0, 0, 0];
  const sort = (a, b) => (comparisons++, b.id - a.id);
  const app = await new ListApp(t, { sort }).start(numbers(10_000).map((id) => live(id)));
  app.list.onChange(() => ([renders, shown] = [renders + 1, app.list.items.length]));
  await app.pass(1000);
  [comparisons, renders] = [0, 0];
  for (const id of numbers(1000, 10_001)) {
    app.send(live(id));
    await app.pass(1);
  }
  await app.pass(1000);
  assert.ok(renders <= 10 && comparisons < 30_000, `${renders} renders, ${comparisons} comparisons`);
  assert.equal(shown, 11_000);
});

test("a list is stale until the missed messages have arrived", async (t) => {
  const app = await new ListApp(t).start();
  const states = [];
  app.list.onChange(() => states.push(`${app.state} [${app.shown}]`));
  await settle();
  await app.drop();
  await app.rejoin({ recovered: true });
  app.send(live(1));
  await app.echo();
  assert.deepEqual(states, [
    "current []", "stale: not connected []", "stale: catching up []", "stale: catching up [1]", "current [1]",
  ]);
  assert.deepEqual(app.loads, []);
});

test("a long replay can continue after the reply to a heartbeat", async (t) => {
  const app = await new ListApp(t).start();
  await app.drop();
  await app.rejoin({ recovered: true });
  app.send({ id: 1, text: "x".repeat(100_000) });
  await app.reply();
  assert.equal(app.state, "stale: catching up");
  await app.echo();
  assert.equal(app.state, "current");
});

test("a list becomes current on a busy connection whose presence keeps changing", async (t) => {
  const app = await new ListApp(t).start();
  await app.drop();
  await app.rejoin({ recovered: true });
  for (let round = 0; app.state !== "current"; round++) {
    assert.ok(round < 20, app.state);
    app.send({ id: 1, text: "x".repeat(100_000) });
    await app.reply();
    app.write(null, null, "room:1", "presence_state", { [round]: { metas: [{ phx_ref: `${round}` }] } });
    await app.pass(1000);
  }
});

test("a list is stale at once when its page is offline, left, or has slept", async (t) => {
  const fire = device(t);
  const app = await new ListApp(t, { refresh: Infinity }, { heartbeatIntervalMs: 30_000 }).start();
  let rendered;
  app.list.onChange(() => (rendered = app.state));
  fire("offline");
  await settle();
  assert.equal(rendered, "stale: not connected");
  fire("online");
  await app.reply();
  assert.equal(rendered, "current");

  t.mock.method(Date, "now", () => 3_600_000); // no timer has run
  fire("pageshow");
  assert.equal(app.state, "stale: not connected");
  await app.reply();
  assert.equal(rendered, "current");

  fire("pagehide");
  await settle();
  assert.equal(rendered, "stale: not connected");
});

test("a list names a failed connection, a rejection and the end of its channel", async (t) => {
  const app = new ListApp(t);
  await app.drop();
  assert.equal(app.state, "loading: not connected");
  await app.pass(1000);
  app.conns.at(-1).onopen();
  await app.reply({ reason: "not your room" }, "error");
  assert.equal(app.state, "loading: not your room");
  await app.pass(1000);
  await app.reply();
  await app.respond([live(1)]);
  app.write(null, null, "room:1", "phx_close", { reason: "archived" });
  assert.deepEqual([app.shown, app.state], ["1", "stale: archived"]);
});

test("a topic without a history loads after each reconnect", async (t) => {
  const app = new ListApp(t);
  for (const id of [1, 2]) {
    app.conns.at(-1).onopen();
    await app.reply();
    assert.notEqual(app.list.status, "current");
    await app.respond([live(id)]);
    assert.deepEqual([app.shown, app.state], [`${id}`, "current"]);
    await app.drop();
    await app.pass(1000);
  }
});

for (const [topic, reply, warnings] of [["plain:1", {}, 1], ["kept:1", { _skein: { cursor: "s:1:0" } }, 0]]) {
  test(`a list of ${topic} gets ${warnings} warnings about its history`, async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const app = new ListApp(t, null);
    const list = app.client.list(topic, { event: "item", load: () => [] });
    app.conns.at(-1).onopen();
    await app.reply(reply);
    await app.pass(1000);
    assert.deepEqual([list.status, warn.mock.callCount()], ["current", warnings]);
  });
}

test("a list loads although another handle has stored a cursor", async (t) => {
  const store = new Storage();
  for (const since of [null, "s:1:0"]) {
    const app = new ListApp(t, null, { store });
    app.client.join("room:1", { storeCursor: true }).on("other", () => {});
    app.list = app.client.list("room:1", { event: "item", load: app.load });
    await settle();
    assert.equal((await app.accept())._skein.since, since);
    await app.respond([live(1)]);
    assert.equal(app.shown, "1");
    await app.client.close();
  }
});

test("two lists share a topic, and each has its own load and end", async (t) => {
  const app = await new ListApp(t).start([live(1)]);
  const other = app.client.list("room:1", { event: "item", sort: "-id", load: () => [live(1), live(5)] });
  await settle();
  app.send(live(2));
  app.list.leave();
  app.send(live(3));
  assert.deepEqual([app.shown, app.state], ["1 2", "stale: channel closed"]);
  assert.deepEqual([other.items.map(({ id }) => id), other.status, app.frames], [[5, 3, 2, 1], "current", []]);
});

test("the next user does not see the items of the previous one", async (t) => {
  const app = await new ListApp(t).start([live(1)]);
  app.client.connect("bob");
  await settle();
  assert.deepEqual([app.shown, app.list.status], ["", "loading"]);
});

test("a load waits for the connection, because the cookie may be that of another user", async (t) => {
  const app = await new ListApp(t).start([live(1)]);
  await app.drop();
  app.list.channel.reload();
  await settle();
  assert.deepEqual([app.shown, app.state, app.loads], ["1", "stale: not connected", []]);
  await app.rejoin({ recovered: true });
  assert.equal(app.loads.length, 1);
  await app.respond([live(2)]);
  await app.echo();
  assert.deepEqual([app.shown, app.state], ["2", "current"]);
});

test("a list loads again when its user returns after another one", async (t) => {
  const app = await new ListApp(t).start([live(1)]);
  app.conns.at(-1).onclose({ code: 4403, reason: '{"reason":"another user"}' });
  await settle();
  await app.rejoin({ recovered: true });
  await app.respond([live(2)]);
  await app.echo();
  assert.deepEqual([app.shown, app.state], ["2", "current"]);
});

test("a list that has grown by 10,000 loads again, and stops growing while that fails", async (t) => {
  const app = await new ListApp(t).start();
  app.send(...numbers(10_001).map((id) => live(id)));
  app.loads.shift().reject(new Error("down"));
  await settle();
  app.send(...numbers(100, 10_002).map((id) => live(id)));
  assert.deepEqual([app.list.items.length, app.state], [10_001, "stale: down"]);
  await app.pass(1000);
  await app.respond([live(10_101)]);
  assert.deepEqual([app.shown, app.state], ["10101", "current"]);
});

test("a list remembers the latest 10,000 deletions, and those of its load", async (t) => {
  const app = new ListApp(t, { load: () => [gone(1, 2)] });
  await app.accept();
  for (let first = 1; first < 30_000; first += 1000) {
    app.send(...numbers(1000, first).map((id) => gone(id, 2)));
    await settle();
  }
  app.send(live(1, 1), live(2, 1), live(20_001, 1));
  assert.equal(app.shown, "2.1");
});

test("invalid options throw, and join nothing", async (t) => {
  const app = new ListApp(t, null);
  for (const [options, text] of [
    [undefined, /event must/], [{ event: "item" }, /load must/], [{ event: "item", load: "/a", sort: 1 }, /sort must/],
  ]) {
    assert.throws(() => app.client.list("room:1", options), text);
  }
  app.conns[0].onopen();
  await settle();
  assert.deepEqual(app.frames, []);
});

test("a mistyped event or sort gets one warning, and other events none", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const app = await new ListApp(t, { sort: "-rnak" }).start([{ id: 1, rank: 2 }]);
  app.client.join("room:1").on("stem", () => {});
  await settle();
  for (const event of ["typing", "stem", "items", "items"]) app.write(null, null, "room:1", event, { id: 2 });
  assert.equal(app.shown, "1");
  assert.deepEqual(warn.mock.calls.map(({ arguments: [text] }) => text).sort(), [
    'list "room:1": it listens to "item", and ignores the event "items"; did you mean that one?',
    'list "room:1": no item has the field "rnak" of sort; did you mean "rank"?',
  ]);
});

test("a stream of invalid messages causes fewer and fewer loads", async (t) => {
  const app = await new ListApp(t).start();
  let loads = 0;
  for (let i = 0; i < 120; i++) {
    app.send({ title: "no id" });
    await app.pass(250);
    for (; app.loads.length > 0; loads++) await app.respond([]);
  }
  assert.ok(loads >= 5 && loads <= 11, `${loads} loads in 30 s`);
});
