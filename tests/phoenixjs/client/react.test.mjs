// The hooks of clients/js in React's strict mode, with real edges.

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import React, { createElement as h, StrictMode, useEffect, useRef, useState } from "react";
import { Client, newest, versions } from "../lib/client.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { createRoot, flushSync, hydrateRoot, renderToString, useChannel, usePresence } from "../react.mjs";
import { eventually } from "../lib/wait.mjs";

const fleet = new Fleet({
  routers: 1, edges: 1, http: true, config: `
api_keys: []
namespaces:
  - {topics: "room:*", join: open, push: relay, history: {size: 3}, presence: {key: params.user_id, meta: [status], update: [status]}}
  - {topics: "plain:*", join: open, push: relay}
  - {topics: "hall:*", join: open, push: relay, presence: {key: params.user_id, max_listed: 1}}
`,
});
before(() => fleet.start());
after(() => fleet.stop());

let rooms = 0;
const newRoom = () => `room:${++rooms}`;
const params = { user_id: "ada" };

async function api(route, body) {
  const response = await fetch(`http://${fleet.routers[0].http}/v1/${route}`, { method: "POST", body: JSON.stringify(body) });
  assert.equal(response.status, 200);
  return response.json();
}

/** publish returns the cursor of the last message. */
async function publish(topic, ...ids) {
  let cursor;
  for (const id of ids) ({ cursor } = await api("publish", { topic, event: "message", payload: { id } }));
  return cursor;
}

/** Page is a socket and a root of React. It records the joins and leaves, and fails the test if React complains. */
class Page {
  frames = [];
  container = document.createElement("div");

  constructor(t, phoenix = newest) {
    const client = new Client(phoenix, fleet.edges[0].socket, { reconnectAfterMs: () => 10 });
    const { socket } = client;
    const { push } = socket;
    socket.push = (message, ...rest) => {
      if (["phx_join", "phx_leave"].includes(message.event)) this.frames.push(`${message.event} ${message.topic}`);
      push.call(socket, message, ...rest);
    };
    Object.assign(this, { client, socket });
    const complaints = t.mock.method(console, "error");
    t.after(() => {
      this.root?.unmount();
      client.close();
      assert.equal(complaints.mock.callCount(), 0);
    });
  }

  render(...children) {
    this.root ??= createRoot(this.container);
    flushSync(() => this.root.render(h(StrictMode, null, ...children)));
  }

  async offline(meanwhile) {
    const { socket } = this;
    const { connect } = socket;
    await this.client.connected();
    socket.connect = () => {};
    socket.conn.terminate();
    await eventually("the end of the connection", () => !socket.conn);
    await meanwhile();
    socket.connect = connect;
    socket.connect();
  }

  /** probe returns a component with useChannel, and what it has seen. */
  probe() {
    const probe = { ids: [], calls: [] };
    const Component = ({ topic, children, ...options }) => {
      probe.channel = useChannel(this.socket, topic, {
        params,
        on: { message: ({ id }) => probe.ids.push(id) },
        onLoad: () => probe.calls.push("load"),
        onGap: () => probe.calls.push("gap"),
        ...options,
      });
      return children?.(probe.channel) ?? null;
    };
    return Object.assign(probe, {
      on: (topic, options) => h(Component, { topic, ...options }),
      is: (status) => eventually(`the status ${status}`, () => probe.channel.status === status),
      async sees(...ids) {
        await eventually(`message ${ids.at(-1)}`, () => probe.ids.includes(ids.at(-1)));
        assert.deepEqual(probe.ids, ids);
      },
    });
  }
}

for (const [version, phoenix] of Object.entries(versions)) {
  describe(`phoenix ${version}`, () => {
    test("a component joins once, resumes, loads again after a gap, and leaves", async (t) => {
      const [page, topic] = [new Page(t, phoenix), newRoom()];
      const a = page.probe();
      await page.client.connected();
      page.render(a.on(topic));
      await a.is("joined");
      await publish(topic, 1);
      await a.sees(1);
      assert.deepEqual(page.frames, [`phx_join ${topic}`]);

      let sent;
      await page.offline(async () => {
        await a.is("joining");
        assert.equal(a.channel.push("message", { id: "never" }), false);
        await publish(topic, 2);
        sent = a.channel.send("message", { id: 3 });
      });
      await sent;
      assert.equal(a.channel.push("message", { id: 4 }), true);
      await a.sees(1, 2, 3, 4);
      assert.deepEqual(a.calls, ["load"]);

      await page.offline(() => publish(topic, 5, 6, 7, 8));
      await eventually("the gap", () => a.calls.length > 1);
      assert.deepEqual(a.calls, ["load", "gap", "load"]);
      page.render();
      await eventually("the leave", () => page.socket.channels.length === 0);
    });

    test("the effects of a child send during the double mount", async (t) => {
      const [page, topic] = [new Page(t, phoenix), newRoom()];
      const a = page.probe();
      const replies = [];
      function Child({ send }) {
        const sent = useRef(false);
        useEffect(() => {
          if (!sent.current) replies.push(send("message", { id: "first mount" }));
          sent.current = true;
          replies.push(send("message", { id: "both mounts" }, { key: "hello" }));
        }, [send]);
      }
      page.render(a.on(topic, { children: ({ send }) => h(Child, { send }) }));
      assert.equal((await Promise.all(replies)).length, 3);
      await publish(topic, "end");
      await a.sees("first mount", "both mounts", "end");
    });

    test("a message that waits survives the unmount, and then the channel is left", async (t) => {
      const [page, reader, topic] = [new Page(t, phoenix), new Page(t, phoenix), newRoom()];
      const [a, b] = [page.probe(), reader.probe()];
      page.render(a.on(topic));
      reader.render(b.on(topic));
      await Promise.all([a.is("joined"), b.is("joined")]);
      let sent;
      await page.offline(() => {
        sent = a.channel.send("message", { id: 1 });
        page.render();
      });
      await sent;
      await b.sees(1);
      await eventually("the leave", () => page.socket.channels.length === 0);
      assert.deepEqual(a.ids, []);
    });
  });
}

test("new handlers need no join, and a new topic replaces the old one", async (t) => {
  const [page, first, second] = [new Page(t), newRoom(), newRoom()];
  const a = page.probe();
  const signals = [];
  const tagged = (tag) => ({ on: { message: ({ id }) => a.ids.push(tag + id) }, onLoad: (signal) => new Promise(() => signals.push(signal)) });
  page.render(a.on(first, tagged("a")));
  await a.is("joined");
  const { send } = a.channel;
  page.render(a.on(first, tagged("b")));
  await publish(first, 1);
  await a.sees("b1");
  assert.equal(a.channel.send, send);

  const sent = send("message", { id: 2 });
  page.render(a.on(second, tagged("c")));
  assert.equal(a.channel.status, "joining");
  await Promise.all([sent, a.is("joined")]);
  await publish(second, 3);
  await a.sees("b1", "c3");
  assert.deepEqual(page.frames, [`phx_join ${first}`, `phx_join ${second}`, `phx_leave ${first}`]);
  assert.deepEqual(signals.map(({ aborted }) => aborted), [true, false]);

  page.render(a.on(null));
  assert.equal(a.channel.status, "idle");
  await assert.rejects(a.channel.send("message", {}), /no socket or no topic/);
  await eventually("the leave", () => page.socket.channels.length === 0);
});

test("components share a channel, and each loads its own state", async (t) => {
  const [page, topic] = [new Page(t), newRoom()];
  const [a, late, current, behind] = [page.probe(), page.probe(), page.probe(), page.probe()];
  page.render(a.on(topic));
  await a.is("joined");
  const [old, latest] = [await publish(topic, 1), await publish(topic, 2)];
  await a.sees(1, 2);
  const others = [late.on(topic), current.on(topic, { since: latest }), behind.on(topic, { since: old })];
  page.render(a.on(topic), ...others);
  await publish(topic, 3);
  await Promise.all([a.sees(1, 2, 3), late.sees(3), current.sees(3), behind.sees(3)]);
  page.render(null, ...others);
  await publish(topic, 4);
  await late.sees(3, 4);
  assert.deepEqual(a.ids, [1, 2, 3]);
  assert.deepEqual([a, late, current, behind].map(({ calls }) => calls), [["load"], ["load"], [], ["gap", "load"]]);
  assert.deepEqual([page.frames, late.channel.status], [[`phx_join ${topic}`], "joined"]);
});

test("errors of one component disturb no other, and its onLoad is repeated", async (t) => {
  const [page, topic] = [new Page(t), newRoom()];
  const [a, b] = [page.probe(), page.probe()];
  const errors = [];
  const onLoad = async () => a.calls.push("load") === 1 && assert.fail("load");
  page.render(a.on(topic, { on: { message: () => assert.fail("handler") }, onLoad, onError: ({ message }) => errors.push(message) }), b.on(topic));
  await eventually("the second attempt", () => a.calls.length === 2);
  await api("publish", { topic, event: "__defineGetter__", payload: {} });
  await publish(topic, 1);
  await b.sees(1);
  assert.deepEqual([errors, b.calls], [["load", "handler"], ["load"]]);
});

test("a component that was hidden continues at its last message", async (t) => {
  const [page, topic] = [new Page(t), newRoom()];
  const a = page.probe();
  const since = await publish(topic, 1);
  const show = (mode) => page.render(h(React.Activity, { mode }, a.on(topic, { since })));
  show("visible");
  await publish(topic, 2);
  await a.sees(2);
  show("hidden");
  await eventually("the leave", () => page.socket.channels.length === 0);
  await publish(topic, 3);
  show("visible");
  await a.sees(2, 3);
  assert.deepEqual(a.calls, []);
});

test("a message whose listener hides its component is handled once", async (t) => {
  const [page, topic] = [new Page(t), newRoom()];
  const a = page.probe();
  const since = await publish(topic, 1);
  const show = (mode) => page.render(h(React.Activity, { mode }, a.on(topic, { since, on: { message } })));
  function message({ id }) {
    a.ids.push(id);
    if (id === 2) show("hidden");
  }

  show("visible");
  await publish(topic, 2);
  await a.sees(2);
  await eventually("the leave", () => page.socket.channels.length === 0);
  await publish(topic, 3);
  show("visible");
  await a.sees(2, 3);
});

test("without a history, each reconnect is a gap", async (t) => {
  const page = new Page(t);
  const a = page.probe();
  page.render(a.on("plain:1"));
  await a.is("joined");
  await page.offline(() => a.is("joining"));
  await a.is("joined");
  assert.deepEqual(a.calls, ["load", "gap", "load"]);
});

test("the status reports a rejected join and a closed channel", async (t) => {
  const [page, topic] = [new Page(t), newRoom()];
  const a = page.probe();
  page.render(a.on("unknown"));
  await a.is("rejected");
  assert.deepEqual([a.channel.error, a.calls], [{ reason: "unmatched topic" }, []]);

  page.render(a.on(topic));
  await a.is("joined");
  await api("channels/close", { topic, all_users: true, reason: "archived" });
  await a.is("closed");
  assert.deepEqual(a.channel.error, { reason: "archived" });
  await assert.rejects(a.channel.send("message", {}), { reason: "channel closed" });

  page.render(a.on(topic, { key: "again" }));
  await a.is("joined");
});

test("presence follows joins, updates and leaves, also in a component that mounts later", async (t) => {
  const [page, other, topic] = [new Page(t), new Page(t), newRoom()];
  const [a, b] = [page.probe(), other.probe()];
  const Users = () => usePresence(page.socket, topic).map(({ key, metas }) => `${key}:${metas.map(({ status }) => status)} `).sort();
  const shows = (text) => eventually(text, () => page.container.textContent === text);
  const ada = a.on(topic, { params: { ...params, status: "free" } });
  page.render(h(Users), ada); // the first hook has no parameters
  await shows("ada:free ");
  other.render(b.on(topic, { params: { user_id: "bob", status: "free" } }));
  await shows("ada:free bob:free ");
  await b.channel.send("skein:presence", { status: "busy" });
  await shows("ada:free bob:busy ");
  page.render(null, ada, h(Users));
  await shows("ada:free bob:busy ");
  assert.deepEqual(page.frames, [`phx_join ${topic}`]);
  await page.offline(() => other.render());
  await shows("ada:free ");
});

test("presence has a count while the list is too large", async (t) => {
  const [page, others] = [new Page(t), [new Page(t), new Page(t)]];
  function Users() {
    const users = usePresence(page.socket, "hall:1", { params });
    return `${users.length} listed, count ${users.count}`;
  }
  const shows = (text) => eventually(text, () => page.container.textContent === text);
  page.render(h(Users));
  await shows("1 listed, count undefined");
  for (const [n, other] of others.entries()) {
    other.render(other.probe().on("hall:1", { params: { user_id: `guest ${n}` } }));
    await shows(`0 listed, count ${n + 2}`);
  }
});

test("a page of the server hydrates, and continues after its cursor", async (t) => {
  const [page, topic] = [new Page(t), newRoom()];
  const since = await publish(topic, 1);
  let stored;
  function Room({ socket }) {
    const [ids, setIds] = useState([1]);
    const message = ({ id }, cursor) => {
      stored = cursor;
      setIds((old) => [...old, id]);
    };
    const { status } = useChannel(socket, topic, { params, since, on: { message } });
    return h("p", null, `${status} ${ids} ${usePresence(socket, topic).length}`);
  }
  for (const socket of [page.socket, null]) {
    page.container.innerHTML = renderToString(h(Room, { socket }));
    assert.deepEqual([page.container.innerHTML, page.socket.channels], ["<p>joining 1 0</p>", []]);
  }
  const latest = await publish(topic, 2);
  const mismatches = [];
  page.root = hydrateRoot(page.container, h(StrictMode, null, h(Room, { socket: page.socket })), { onRecoverableError: (error) => mismatches.push(error) });
  await eventually("the missed message", () => page.container.textContent === "joined 1,2 1");
  assert.deepEqual([mismatches, stored], [[], latest]);
});

test("a handler gets no cursor behind a state that is not loaded", async (t) => {
  const [page, topic, cursors] = [new Page(t), newRoom(), []];
  const a = page.probe();
  let loaded;
  page.render(a.on(topic, { onLoad: () => new Promise((resolve) => (loaded = resolve)), on: { message: (_, cursor) => cursors.push(cursor) } }));
  await eventually("the load", () => loaded);
  await publish(topic, 1);
  await eventually("the first message", () => cursors.length === 1);
  loaded();
  const cursor = await publish(topic, 2);
  await eventually("the second message", () => cursors.length === 2);
  assert.deepEqual(cursors, [null, cursor]);
});

test("a store brings an unsent message to the next page, which still loads its state", async (t) => {
  const [first, second, topic, items] = [new Page(t), new Page(t), newRoom(), new Map()];
  const store = { getItem: (key) => items.get(key), setItem: (key, value) => items.set(key, value), removeItem: (key) => items.delete(key) };
  const [a, b, restored] = [first.probe(), second.probe(), []];
  first.render(a.on(topic, { store }));
  await a.is("joined");
  first.client.close();
  await eventually("the end of the connection", () => !first.socket.isConnected());
  void a.channel.send("message", { id: 1 });
  await eventually("the write", () => [...items.values()].join().includes(`{"id":1}`));

  second.render(b.on(topic, { store, onRestore: ({ payload }) => restored.push(payload) }));
  await b.sees(1);
  assert.deepEqual([restored, b.calls], [[{ id: 1 }], ["load"]]);
});
