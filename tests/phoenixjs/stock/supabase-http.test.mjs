// The complete supabase-js with the option supabase: API keys, broadcasts over HTTP, and sign-out.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import path from "node:path";
import { json } from "node:stream/consumers";
import { after, before, mock, test } from "node:test";
import { createClient } from "@supabase/supabase-js";
import WebSocket from "ws";
import { Fleet, host } from "../lib/fleet.mjs";
import { eventually, timeout, within } from "../lib/wait.mjs";

const secret = "the JWT secret of a Supabase project";
const folder = mkdtempSync(path.join(tmpdir(), "skein-supabase-"));
writeFileSync(path.join(folder, "secret"), secret);
function sign(claims) {
  const text = [{ alg: "HS256" }, { exp: Math.floor(Date.now() / 1000) + 3600, ...claims }].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
}
const user = (sub, claims) => sign({ sub, aud: "authenticated", ...claims });
const keys = { publishable: "sb_publishable_test", anon: sign({ role: "anon" }) };

// The handler of one namespace, and the two calls of Supabase Auth that the tests need.
const pushes = [];
const backend = createServer(async (request, response) => {
  const body = await json(request).catch(() => ({}));
  if (request.url === "/push") pushes.push(body);
  if (body.caller?.user === "eve") response.statusCode = 403;
  const session = { access_token: user(body.email), refresh_token: "unused", expires_in: 3600, user: { id: body.email } };
  response.setHeader("content-type", "application/json").end(JSON.stringify(body.email ? session : {}));
});
await once(backend.listen(0, host), "listening");
const project = `http://${host}:${backend.address().port}`;

const plain = new Fleet({
  routers: 1,
  edges: 1,
  config: 'supabase: true\nnamespaces: [{topics: "realtime:*", join: open, push: relay}]',
});
const fleet = new Fleet({
  routers: 1,
  config: `
supabase: true
supabase_keys: [${Object.values(keys)}]
check_origin: [https://app.example.com]
connect: open
token_secrets: ${path.join(folder, "secret")}
token_audience: [authenticated]
namespaces:
  - {topics: "realtime:*", join: open, push: relay}
  - {topics: "realtime:user:{sub}", push: relay}
  - {topics: "realtime:kept:{sub}", push: relay, history: {size: 10}, skip_history: [typing]}
  - {topics: "realtime:news", join: open, push: deny}
  - {topics: "realtime:listed", join: open, push: relay, presence: {key: claims.sub}}
  - {topics: "realtime:handled", join: handler, push: handler, handler: "${project}"}
`,
});
const clients = [];
const timers = mock.method(globalThis, "setTimeout"); // supabase-js keeps one for each push without a reply
before(() => Promise.all([plain.start(), fleet.start()]));
after(async () => {
  await Promise.all(clients.map((client) => client.removeAllChannels()));
  for (const { result } of timers.mock.calls) clearTimeout(result);
  await Promise.all([plain.stop(), fleet.stop()]);
  backend.close().closeAllConnections();
  rmSync(folder, { recursive: true });
});

async function connect({ url = fleet.edges[0].url, key = keys.publishable, token, ...options } = {}) {
  const client = createClient(url, key, {
    realtime: { transport: WebSocket, timeout }, auth: { autoRefreshToken: false }, accessToken: token && (async () => token), ...options,
  });
  clients.push(client);
  await client.realtime.setAuth();
  return client;
}

async function subscribe(client, name, config = {}) {
  const channel = Object.assign(client.channel(name, { config }), { seen: [], joins: [] });
  channel.on("broadcast", { event: "*" }, ({ event, payload }) => channel.seen.push([event, payload]));
  channel.on("presence", { event: "join" }, ({ key }) => channel.joins.push(key));
  await within(`${name} is subscribed`, new Promise((resolve, reject) => {
    channel.subscribe((status, error) => (status === "SUBSCRIBED" ? resolve() : reject(error ?? new Error(status))));
  }));
  return channel;
}

async function received(channel, ...want) {
  await eventually("the broadcasts arrived", () => channel.seen.length >= want.length);
  assert.deepEqual(channel.seen, want);
}

async function sender(name, options, config = {}) {
  return (await connect({ url: fleet.edges[1].url, ...options })).channel(name, { config });
}

async function post(body, headers = {}, rest = "") {
  const response = await fetch(`${fleet.edges[1].url}/realtime/v1/api/broadcast${rest}`, {
    method: "POST", headers: { apikey: keys.publishable, ...headers }, body: typeof body === "string" ? body : JSON.stringify({ messages: body }),
  });
  assert.equal(response.headers.get("access-control-allow-origin"), "*");
  return `${response.status} ${await response.text()}`;
}

test("one option is sufficient for broadcasts over sockets and HTTP, and for presence", async () => {
  const [options, name] = [{ url: plain.edges[0].url, key: "any" }, "a/b %2F ü?"];
  const ada = await subscribe(await connect(options), name);
  const unjoined = await sender(name, options);
  assert.equal(await unjoined.send({ type: "broadcast", event: "batch", payload: { x: 1 } }), "ok");
  await unjoined.httpSend("a/list", [1, "<"]);
  await unjoined.httpSend("bytes", Uint8Array.of(0, 255));
  const bob = await subscribe(await connect(options), name, { presence: { key: "bob" } });
  await bob.send({ type: "broadcast", event: "socket", payload: {} });
  await received(ada, ["batch", { x: 1 }], ["a/list", [1, "<"]], ["bytes", Uint8Array.of(0, 255).buffer], ["socket", {}]);
  await bob.track({});
  await eventually("bob is online", () => ada.presenceState().bob);
});

test("only listed keys and origins are accepted", async () => {
  const stranger = await connect({ key: "sb_publishable_other" });
  await assert.rejects(once(new WebSocket(stranger.realtime.endpointURL()), "open"), /403/);
  await assert.rejects(stranger.channel("lobby").httpSend("e", {}), /API key invalid/);
  const message = [{ topic: "lobby", event: "e" }];
  assert.match(await post(message, { apikey: "", "x-api-key": keys.anon, origin: "https://app.example.com" }), /^202/);
  assert.match(await post(message, { origin: "https://other.example.com" }), /^403/);
  const { headers } = await fetch(`${fleet.edges[0].url}/realtime/v1/api/broadcast`, {
    method: "OPTIONS", headers: { "access-control-request-method": "POST", "access-control-request-headers": "apikey,authorization" },
  });
  assert.deepEqual(["origin", "methods", "headers"].map((name) => headers.get(`access-control-allow-${name}`)), ["*", "POST", "apikey,authorization"]);
});

test("a request has the rights of a push", async () => {
  const topics = ["realtime:team"];
  const inside = await subscribe(await connect({ token: user("ada", { topics }) }), "team", { private: true });
  const outside = await subscribe(await connect(), "team");
  for (const [options, reason] of [
    [{}, /private channel/], [{ key: keys.anon }, /token invalid/], [{ token: user("bob") }, /private channel/],
    [{ token: user("bob", { topics, push: [] }) }, /not allowed by token/], [{ token: user("bob", { topics, exp: 1 }) }, /token expired/],
  ]) {
    await assert.rejects((await sender("team", options, { private: true })).httpSend("denied", {}), reason);
  }
  await assert.rejects((await sender("team@private")).httpSend("denied", {}), /must not end/);
  const [open, closed] = [await sender("team"), await sender("team", { token: user("bob", { topics }) }, { private: true })];
  for (const event of ["first", "second"]) {
    await open.httpSend(event, "public");
    assert.equal(await closed.send({ type: "broadcast", event, payload: "private" }), "ok");
  }
  await received(inside, ["first", "private"], ["second", "private"]);
  await received(outside, ["first", "public"], ["second", "public"]);
});

test("a handler decides about requests, and need not reply", async () => {
  await assert.rejects((await sender("handled", { token: user("eve") })).httpSend("e", {}));
  await (await sender("handled", { token: user("ada") })).httpSend("e", { x: 1 });
  assert.deepEqual(pushes.map(({ caller, payload }) => [caller.user, payload.payload]), [["ada", { x: 1 }]]);
});

test("the sender of a request is not online", async () => {
  const ada = await subscribe(await connect({ token: user("ada") }), "listed");
  await (await sender("listed", { token: user("bob") })).httpSend("e", {});
  await subscribe(await connect({ url: fleet.edges[1].url, token: user("cem") }), "listed");
  await eventually("cem is online", () => ada.joins.includes("cem"));
  assert.ok(!ada.joins.includes("bob"));
});

test("an invalid batch publishes nothing, and a denied message ends its batch", async () => {
  const ada = await subscribe(await connect(), "batch");
  const message = (event, topic = "batch") => ({ topic, event, payload: {} });
  assert.match(await post([message("no"), { topic: "batch" }]), /^422.*message 2: topic and event/);
  assert.match(await post([{ ...message("no"), private: "true" }]), /^422/);
  assert.match(await post(Array(101).fill(message("no"))), /^422.*1 to 100/);
  assert.match(await post("{}", {}, "/batch/events/no?private=yes"), /^422.*private/);
  assert.match(await post(Array(300_000).fill({})), /^422.*1 to 100/);
  assert.match(await post("{}"), /^422.*1 to 100/);
  assert.match(await post([{ ...message("no"), payload: { text: "🚀".slice(0, 1) } }]), /^422.*half a surrogate pair/);
  assert.match(await post("bytes", { "content-type": "application/octet-stream", "content-encoding": "gzip" }, "/batch/events/no"), /^415.*compressed/);
  assert.match(await post("NaN", {}, "/batch/events/no"), /^422.*not valid JSON/);
  assert.match(await post("1".repeat(2 ** 20 + 1), {}, "/batch/events/no"), /^413.*1048576/);
  assert.match(await post([message("first"), message("no", "news"), message("no")]), /^403.*push not allowed","published":1/);
  const events = Array.from({ length: 20 }, (_, i) => `event ${i}`);
  assert.match(await post(events.map((event) => message(event))), /^202/);
  await received(ada, ...["first", ...events].map((event) => [event, {}]));
});

for (const [name, key] of Object.entries(keys)) {
  test(`${name} key: sign-out ends private channels, and public ones continue`, async () => {
    const supabase = await connect({ url: project, key });
    const live = await connect({ key, accessToken: async () => (await supabase.auth.getSession()).data.session?.access_token ?? null });
    supabase.auth.onAuthStateChange(() => setTimeout(() => live.realtime.setAuth()));
    const { data } = await supabase.auth.signInWithPassword({ email: name, password: "any" });
    await eventually("the client has the token", () => live.realtime.accessTokenValue === data.session.access_token);
    const [own, lobby] = [await subscribe(live, `user:${name}`, { private: true }), await subscribe(live, name)];
    await own.httpSend("before", {});
    await received(own, ["before", {}]);
    await supabase.auth.signOut();
    await eventually("the private channel has ended", () => own.state === "closed");
    await assert.rejects(own.httpSend("after", {}), /not allowed for this user|token invalid/);
    await lobby.httpSend("after", {});
    await received(lobby, ["after", {}]);
  });
}

test("what is not supported is refused by name", async () => {
  const client = await connect();
  assert.match((await client.from("messages").select()).error.message, /Database is not supported/);
  assert.match((await client.auth.signInAnonymously()).error.message, /Auth is not supported/);
  assert.match((await client.storage.listBuckets()).error.message, /Storage is not supported/);
});

test("a broadcast with persist succeeds only if the history stores it as requested", async () => {
  const client = await connect({ token: user("ada") });
  await client.realtime.setAuth();
  const open = async (name, broadcast) => {
    const channel = client.channel(name, { config: { private: true, broadcast: { self: true, ...broadcast } } });
    const events = [];
    channel.on("broadcast", { event: "*" }, ({ event }) => events.push(event)).subscribe();
    await eventually("the join", () => channel.state === "joined");
    return { channel, events };
  };
  const plain = await open("user:ada", { ack: true });
  const kept = await open("kept:ada", { ack: true });

  for (const [{ channel }, event, persist, reason] of [
    [plain, "e", true, /without a history/],
    [kept, "e", { ttl: 60 }, /persist.ttl is not supported/],
    [kept, "typing", true, /skip_history/],
  ]) {
    await assert.rejects(channel.httpSend(event, {}, { persist }), reason);
    for (const payload of [{}, new ArrayBuffer(1)]) {
      assert.equal(await channel.send({ type: "broadcast", event, payload, persist }), "error", String(reason));
    }
  }
  assert.equal(await kept.channel.send({ type: "broadcast", event: "stored", payload: {}, persist: true }), "ok");
  assert.deepEqual([plain.events, kept.events], [[], ["stored"]]);

  // Without ack, the library reports "ok" whatever happens, so a refusal would lose the message in silence.
  await client.removeChannel(plain.channel);
  const quiet = await open("user:ada", {});
  await quiet.channel.send({ type: "broadcast", event: "live", payload: {}, persist: true });
  await eventually("the broadcast", () => quiet.events.includes("live"));
});
