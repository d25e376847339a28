// The parameters _skein_user and _skein_identify on every transport, with real processes.

import assert from "node:assert/strict";
import { on, once } from "node:events";
import http from "node:http";
import { json, text } from "node:stream/consumers";
import { after, before, test } from "node:test";
import WebSocket from "ws";
import { Fleet, host } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";

// The parameter login stands for a cookie: a user, nothing for a guest, or the status of a rejection.
const calls = [];
const backend = http.createServer(async (request, response) => {
  const { params } = await json(request);
  calls.push(params);
  const status = Number(params.login);
  const body = status ? { rejection: { http_status: status, reason: params.reason } } : { user: params.login };
  response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(body));
}).listen(0, host).unref();
await once(backend, "listening");

const fleet = new Fleet({
  routers: 1, presence: 1, edges: 2,
  config: `
sse: true
supabase: true
rejection_delay: 0s
connect: open
token_secrets: [${keyFile}]
token_user_claim: user_id
connect_handler: http://${host}:${backend.address().port}
mounts: [{path: /cookie, connect: handler}]
namespaces:
  - {topics: "room:*", join: open, push: relay, sender: from}
  - {topics: online, join: open, push: relay, presence: {key: claims.sub}}
  - {topics: "realtime:*", join: open, push: relay, dialect: supabase, sender: from}
`,
});
before(() => fleet.start());
after(() => fleet.stop());

const url = (path, edge = 0) => fleet.edges[edge].url + path;
const eventSource = { headers: { accept: "text/event-stream" } };
const greeting = (user) => [null, null, "phoenix", "skein:user", { user }];

function open(t, path) {
  const ws = new WebSocket(url(path));
  const frames = on(ws, "message");
  t.after(() => ws.terminate());
  return {
    send: (frame) => ws.send(JSON.stringify(frame)),
    next: async () => JSON.parse((await frames.next()).value[0]),
  };
}

for (const [name, mount, query, reason, status = 403] of [
  ["another cookie", "cookie", "login=bob&_skein_user=ada", "another user"],
  ["another token", "socket", `token=${sign({ sub: "ada", user_id: 7 })}&_skein_user=ada`, "another user"],
  ["a user for a guest", "cookie", "login=bob&_skein_user=", "another user"],
  ["a guest for a user", "cookie", "login=&_skein_user=ada", "login required"],
  ["a logout", "cookie", "login=401&reason=session+ended&_skein_user=ada", "session ended", 401],
]) {
  const path = (transport, identify = "&_skein_identify=1") =>
    `/${mount}/${transport}?vsn=2.0.0&topic=room:1&${query}${identify}`;

  test(`every transport explains ${name}`, async () => {
    const [code, closing] = await once(new WebSocket(url(path("websocket"))), "close");
    assert.deepEqual([code, JSON.parse(closing)], [4403, { reason, status }]);
    assert.deepEqual(await (await fetch(url(path("longpoll")))).json(), { reason, status: 403 });
    const stream = await (await fetch(url(path("sse")), eventSource)).text();
    const data = JSON.stringify({ topic: null, event: "skein:refused", payload: { reason } });
    assert.ok(stream.includes(`event: skein:refused\ndata: ${data}`), stream);
  });

  test(`a client that does not ask gets only a status for ${name}`, async () => {
    const [, response] = await once(new WebSocket(url(path("websocket", ""))), "unexpected-response");
    assert.deepEqual([response.statusCode, await text(response)], [status, reason]);
    assert.deepEqual(await (await fetch(url(path("longpoll", "")))).json(), { status: 403 });
    assert.equal((await fetch(url(path("sse", "")), eventSource)).status, response.statusCode);
  });
}

test("a close frame has complete JSON, and a temporary status is no logout", async () => {
  const close = async (query) => {
    const [code, reason] = await once(new WebSocket(url(`/cookie/websocket?_skein_identify=1&${query}`)), "close");
    return { code, ...JSON.parse(reason) };
  };
  assert.deepEqual(await close("login=403&reason="), { code: 4403, reason: "rejected", status: 403 });
  assert.match((await close(`login=403&reason=${encodeURIComponent('"é'.repeat(200))}`)).reason, /^("é){15}/);
  const { code, reason, retry_after_ms } = await close("login=503&reason=maintenance");
  assert.deepEqual([code, reason, retry_after_ms > 0], [4429, "maintenance", true]);
});

test("the first frame names the user, and no handler receives the statement", async (t) => {
  const query = "vsn=2.0.0&login=ada&_skein_user=ada&_skein_identify=1";
  assert.deepEqual(await open(t, `/cookie/websocket?${query}`).next(), greeting("ada"));
  assert.deepEqual(calls.at(-1), { vsn: "2.0.0", login: "ada" });
  assert.deepEqual(await open(t, "/socket/websocket?vsn=2.0.0&_skein_user=ada").next(), greeting(""));
  let stream = "";
  for await (const chunk of (await fetch(url(`/cookie/sse?topic=room:1&${query}`), eventSource)).body) {
    stream += Buffer.from(chunk);
    if (stream.includes("skein:joined")) break;
  }
  const data = JSON.stringify({ topic: null, event: "skein:user", payload: { user: "ada" } });
  assert.match(stream, new RegExp(`^retry: \\d+\nevent: skein:user\ndata: ${data}\n\n`));
});

test("a long-poll session keeps its user at another edge", async () => {
  const { token } = await (await fetch(url("/cookie/longpoll?vsn=2.0.0&login=ada&_skein_user=ada"))).json();
  const session = url(`/cookie/longpoll?vsn=2.0.0&token=${encodeURIComponent(token)}`, 1);
  const poll = async () => (await (await fetch(session)).json()).messages.map((message) => JSON.parse(message));
  assert.deepEqual(await poll(), [greeting("ada")]);
  const join = ["1", "1", "room:1", "phx_join", { token: sign({ user_id: "bob" }) }];
  await fetch(session, { method: "POST", body: JSON.stringify(join) });
  assert.deepEqual((await poll())[0][4], { status: "error", response: { reason: "another user" } });
});

test("a stream explains a join without its user", async () => {
  const response = await fetch(url("/socket/sse?topic=room:1&_skein_user=ada&_skein_identify=1"), eventSource);
  assert.match(await response.text(), /"topic":"room:1","event":"skein:refused","payload":{"reason":"login required"}/);
});

test("a broadcast over HTTP has the expected user", async () => {
  const broadcast = async (user) => (await fetch(url(`/realtime/v1/api/broadcast?_skein_user=${user}`), {
    method: "POST",
    headers: { authorization: `Bearer ${sign({ user_id: "ada" })}`, "content-type": "application/json" },
    body: JSON.stringify({ messages: [{ topic: "room", event: "say", payload: {} }] }),
  })).status;
  assert.deepEqual([await broadcast("ada"), await broadcast("bob")], [202, 403]);
});

test("presence lists the user of token_user_claim as claims.sub", async (t) => {
  const socket = open(t, `/socket/websocket?vsn=2.0.0&token=${sign({ user_id: 7 })}&_skein_user=7`);
  assert.deepEqual(await socket.next(), greeting("7"));
  socket.send(["1", "1", "online", "phx_join", {}]);
  for (let listed = false; !listed;) {
    const [, , , , payload] = await socket.next();
    listed = "7" in (payload.joins ?? payload);
  }
});
