// Refusals that name a time, over every transport, with real processes.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { json } from "node:stream/consumers";
import { after, before, test } from "node:test";
import WebSocket from "ws";
import XMLHttpRequest from "xhr2";
import { authenticate } from "../../../clients/js/index.js";
import { Client, newest, newestVersion, versions } from "../lib/client.mjs";
import { Fleet, host } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

globalThis.XMLHttpRequest = XMLHttpRequest;

// Each handler has its own server, because routers measure each backend.
const calls = [];
async function backend(statusOf) {
  const server = http.createServer(async (request, response) => {
    const call = { path: request.url, at: Date.now(), ...(await json(request)) };
    calls.push(call);
    response.writeHead(statusOf(call), { "content-type": "application/json", "retry-after": "1" }).end("{}");
  }).listen(0, host).unref();
  await once(server, "listening");
  return `http://${host}:${server.address().port}`;
}
const connects = (name) => calls.filter((call) => call.path === "/connect" && call.params?.name === name);
const joins = (topic) => calls.filter((call) => call.path === "/join" && call.caller.topic === topic);

const fleet = new Fleet({
  routers: 1, presence: 0, edges: 1,
  config: `
sse: true
supabase: true
connect: open
connect_handler: ${await backend(({ params }) => (connects(params.name).length <= (params.failures ?? Infinity) ? Number(params.status) : 200))}
mounts:
  - {path: /asked, connect: handler}
namespaces:
  - {topics: "full:*", join: handler, push: relay, handler: "${await backend(() => 429)}"}
  - {topics: "once:*", join: handler, push: relay, handler: "${await backend(({ caller }) => (caller.topic === "once:b" && joins("once:b").length === 1 ? 429 : 200))}"}
  - {topics: "push:*", join: open, push: handler, handler: "${await backend(() => 429)}"}
  - {topics: "realtime:*", dialect: supabase, join: open, push: handler, handler: "${await backend(() => 429)}"}
`,
});
before(() => fleet.start());
after(() => fleet.stop());

const url = (path) => fleet.edges[0].url + path;
const eventSource = { headers: { accept: "text/event-stream" } };

function assertWait(body, reason = "overloaded") {
  assert.equal(body.reason, reason);
  assert.ok(Number.isInteger(body.retry_after_ms) && body.retry_after_ms > 0, JSON.stringify(body));
}

for (const [failure, status, reason] of [[429, 429, "overloaded"], [500, 502, "unavailable"]]) {
  test(`after status ${failure} of the connect handler, every transport says when to try again`, async () => {
    const query = `vsn=2.0.0&name=${failure}&status=${failure}`;
    const socket = async () => {
      const [, response] = await once(new WebSocket(url(`/asked/websocket?${query}`)), "unexpected-response");
      assert.equal(response.statusCode, status);
      assert.ok(response.headers["retry-after"] >= 1);
      assertWait(await json(response), reason);
    };
    const browser = async () => {
      const ws = new WebSocket(url(`/asked/websocket?${query}&_skein_wait=1`));
      ws.on("open", () => ws.send('["1","1","full:early","phx_join",{}]'));
      const [code, text] = await once(ws, "close");
      assert.equal(code, 4429);
      assertWait(JSON.parse(text), reason);
    };
    const plain = async (transport) => {
      const response = await fetch(url(`/asked/${transport}?${query}&topic=push:1`));
      assert.equal(response.status, status);
      assert.ok(response.headers.get("retry-after") >= 1);
      assertWait(await response.json(), reason);
    };
    const stream = async () => {
      const response = await fetch(url(`/asked/sse?${query}&topic=push:1`), eventSource);
      assert.equal(response.status, 200);
      const [, retry, data] = (await response.text()).match(/^retry: (\d+)\nevent: skein:disconnected\ndata: (.*)/);
      assertWait(JSON.parse(data).payload, reason);
      assert.ok(Math.abs(JSON.parse(data).payload.retry_after_ms - retry) <= 1);
    };
    await Promise.all([socket(), browser(), plain("longpoll"), plain("sse"), stream()]);
    assert.deepEqual(calls.filter((call) => call.params?._skein_wait || call.caller?.topic === "full:early"), []);
  });
}

test("stock clients are slowed, and connect when the handler has room", async (t) => {
  await Promise.all(["1.7.14", newestVersion].flatMap((version) => [WebSocket, versions[version].LongPoll].map(async (transport) => {
    const name = `${version}-${transport.name}`, began = Date.now();
    const client = new Client(versions[version], `ws://${fleet.edges[0].host}/asked`, { transport, params: { name, status: 429, failures: 1 } });
    t.after(() => client.close());
    await client.connected();
    // The router may refuse the first attempt unsent, with a wait of at least 500 ms. The client's own timer has 10 ms.
    const waited = connects(name)[1].at - began;
    assert.ok(waited >= 490, `${name} returned after ${waited} ms`);
  })));
});

test("a refused join and a refused push say when to try again", async (t) => {
  const client = new Client(newest, fleet.edges[0].socket);
  t.after(() => client.close());
  await client.join("push:1");
  for (const { payload } of await Promise.all([client.raw("full:1", "phx_join", {}), client.raw("push:1", "m", {})])) assertWait(payload.response);
});

test("a stream repeats a refused join only if it has others", async () => {
  const refused = await fetch(url("/socket/sse?topic=full:2"));
  assert.equal(refused.status, 429);
  assertWait(await refused.json());

  const response = await fetch(url("/socket/sse?topic=once:a&topic=once:b&topic=push:1"));
  assert.equal(response.status, 200);
  await response.body.cancel();
  await eventually("the calls", () => joins("once:b").length === 2);
  assert.equal(joins("once:a").length, 1);
});

test("a refused broadcast of Supabase has Retry-After", async () => {
  const body = JSON.stringify({ messages: [{ topic: "room", event: "m", payload: {} }] });
  const response = await fetch(url("/realtime/v1/api/broadcast"), { method: "POST", body, headers: { "content-type": "application/json" } });
  assert.equal(response.status, 429);
  assert.ok(response.headers.get("retry-after") >= 1);
});

test("the package waits for the time of a refused connect, and keeps its token", async (t) => {
  const cases = Object.entries(versions).flatMap(([version, phoenix]) => [WebSocket, phoenix.LongPoll].map((transport) => ({ version, phoenix, transport })));
  await Promise.all(cases.map(async ({ version, phoenix, transport }) => {
    const name = `package-${version}-${transport === WebSocket}`;
    const socket = new phoenix.Socket(url("/asked").replace("http", "ws"), { transport, params: { name, status: 429, failures: 1 }, reconnectAfterMs: () => 10 });
    const getToken = t.mock.fn(() => "opaque");
    authenticate(socket, getToken);
    socket.connect();
    t.after(() => {
      if (socket.conn) socket.conn.ajax = () => {}; // long-poll has timers that outlast disconnect
      socket.disconnect();
    });
    await eventually("the second attempt", () => connects(name).length > 1);
    const [first, second] = connects(name);
    assert.ok(second.at - first.at >= 950, `${name} waited ${second.at - first.at} ms`);
    assert.equal(getToken.mock.callCount(), 1, name);
  }));
});
