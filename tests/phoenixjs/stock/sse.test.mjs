// Server-sent events with real processes: over plain HTTP, and with EventSource in Chromium.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import { text } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { follow } from "../../../clients/js/index.js";
import { Browser } from "../lib/browser.mjs";
import { Fleet, addresses, binaries, host, run } from "../lib/fleet.mjs";
import { Proxy } from "../lib/proxy.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const manual = readFileSync(new URL("../../../docs/server-sent-events.md", import.meta.url), "utf8");
const documented = (language, index = 0) => [...manual.matchAll(new RegExp("```" + language + "\n(.*?)```", "gs"))][index][1];

// The backend has the handlers, and an empty page.
const calls = [];
const backend = http.createServer(async (request, response) => {
  if (request.method === "GET") return response.writeHead(200, { "content-type": "text/html", "set-cookie": "session=ada" }).end("<title>page</title>");
  const call = JSON.parse(await text(request));
  calls.push({ path: request.url, ...call });
  if (call.caller?.topic === "ticket:down") return response.writeHead(503).end();
  response.setHeader("content-type", "application/json").end(JSON.stringify(decide(request.url, call)));
}).listen(0, host);
await once(backend, "listening");
const site = `http://${host}:${backend.address().port}`;

function decide(path, { info, caller }) {
  if (path === "/connect") return info.cookies.session ? { user: info.cookies.session } : { rejection: { http_status: 401, reason: "log in" } };
  if (path !== "/join") return {};
  if (caller.topic === "ticket:7") return { rejection: { reason: "not your ticket" } };
  return { reply: { open: 3 }, pushes: [{ name: "welcome", payload: {} }] };
}

const fleet = new Fleet({
  routers: 1, http: true, edge: ["--drain-delay", "0s"],
  config: `${documented("yaml")}
  - {topics: "short:*", join: open, push: relay, history: {size: 2}}
  - {topics: "long:*", join: open, push: relay, history: {size: 10000, ttl: 1h}}
  - {topics: "room:*", join: open, push: relay}
  - {topics: "lobby:*", join: open, push: relay, presence: {key: params.user_id}}
  - {topics: "private:*", join: token, push: relay, history: {size: 10000}}
  - {topics: "team:{teams}", push: relay, history: {size: 100}}
  - {topics: "sent:*", join: open, push: relay, sender: from}
  - {topics: "ticket:*", join: handler, push: relay, handler: "${site}", timeout: 30s}
api_keys: []
connect: open
token_secrets: [${keyFile}]
token_leeway: 0s
token_grace: 1s
connect_handler: "${site}"
check_origin: ["${site}"]
connect_timeout: 30s
max_joins: 5
rejection_limit: 1000
mounts:
  - {path: /members, connect: token, explain_rejections: true, close_reason_event: true}
  - {path: "/app/:team", connect: handler, connect_cookies: [session]}
  - {path: /quick, idle_timeout: 3s}
  - {path: /plain, sse: false}
  - {path: /many, max_joins: 50}
  - {path: /named, max_joins: 50, token_param: jwt}
`,
});
const browser = new Browser();
const streams = [];
before(async () => {
  await Promise.all([fleet.start(), browser.start()]);
  await fleet.addEdge("--engine", "portable");
});
after(async () => {
  streams.forEach((stream) => stream.close());
  await browser.stop();
  await fleet.stop();
  backend.close();
});

async function call(method, body) {
  const response = await fetch(`http://${fleet.routers[0].http}/v1/${method}`, { method: "POST", body: typeof body === "string" ? body : JSON.stringify(body) });
  const result = await response.json();
  assert.equal(response.status, 200, JSON.stringify(result));
  return result;
}
const publish = (topic, n) => call("publish", { topic, event: "entry", payload: { n } });

/** open sends a request, and parses its response like EventSource. */
async function open(path, { edge = 0, ...options } = {}) {
  const request = http.request(fleet.edges[edge].url + path, { agent: false, ...options }).end();
  const [response] = await once(request, "response");
  const stream = {
    status: response.statusCode, headers: response.headers, body: "", events: [], id: "", ended: false,
    close: () => request.destroy(),
    named: (name) => stream.events.filter(({ event }) => event === name),
    sees: (name, count = 1) => eventually(`${count} of ${name}`, () => stream.named(name).length >= count && stream.named(name)),
    ends: () => eventually("the end of the response", () => stream.ended),
  };
  let parsed = 0;
  response.setEncoding("utf8").on("error", () => {}).on("close", () => (stream.ended = true)).on("data", (data) => {
    stream.body += data;
    for (let end; (end = stream.body.indexOf("\n\n", parsed)) >= 0; parsed = end + 2) {
      const fields = Object.fromEntries(stream.body.slice(parsed, end).split(/[\r\n]/).map((line) => line.match(/^([^:]*):? ?(.*)$/s).slice(1)));
      stream.id = fields.id ?? stream.id;
      if (fields.data) stream.events.push({ type: fields.event ?? "message", ...JSON.parse(fields.data) });
    }
  });
  streams.push(stream);
  return stream;
}

const numbers = (events) => events.map(({ payload }) => payload.n);
const topicsOf = (events) => events.map(({ topic }) => topic).sort();
const conns = async (...flags) => await run("skein", ["conns", "--router", fleet.routers[0].grpc, ...flags]);

test("skein dev serves streams", async (t) => {
  const [address, grpc, api, presence] = await addresses(4);
  const dev = spawn(`${binaries}/skein`, ["dev", "--listen", address, "--grpc", grpc, "--http", api, "--presence-grpc", presence, "--sse"], { stdio: "ignore" });
  t.after(() => dev.kill("SIGKILL"));
  await eventually("a stream", async () => (await fetch(`http://${address}/socket/sse?topic=a`, { signal: t.signal }).catch(() => null))?.status === 200);
});

test("the command of the manual prints what the manual shows", async (t) => {
  const curl = spawn("sh", ["-c", `exec ${documented("sh").replace("127.0.0.1:4000", fleet.edges[0].host)}`]);
  t.after(() => curl.kill());
  let output = "";
  curl.stdout.on("data", (data) => (output += data));
  await eventually("two joins", () => output.split("event: skein:joined").length === 3);
  await call("publish", { topic: "feed:1", event: "entry", payload: { text: "Hello" } });
  await eventually("the entry", () => /Hello.*\nid: .*\n\n/.test(output));
  const shape = (printed) => printed.replace(/^(retry|id): .*/gm, "$1").split("\n").filter((line) => line.length > 1).sort();
  assert.deepEqual(shape(output), shape(documented("text")));
});

for (const [engine, edge] of [["epoll", 0], ["portable", 2]]) {
  test(`${engine}: an id resumes all topics at another edge`, async () => {
    const [a, b, short, room] = ["feed:a", "feed:b", "short:", "room:"].map((topic) => topic + engine);
    const first = await open(`/socket/sse?topic=${a}&topic=${b}&topic=${a}&topic=${short}&topic=${room}`, { edge });
    for (const [n, topic] of [a, b, short, room].entries()) await publish(topic, n);
    assert.deepEqual(numbers(await first.sees("entry", 4)).sort(), [0, 1, 2, 3]);
    assert.deepEqual(first.named("skein:gap"), []);
    first.close();
    for (const [n, topic] of [a, b, b, short, short, short, room].entries()) await publish(topic, 10 + n);

    const second = await open(`/socket/sse?topic=${room}&topic=${short}&topic=${b}&topic=${a}&last_event_id=older`, { edge: 1, headers: { "Last-Event-ID": first.id } });
    await publish(a, 20);
    assert.deepEqual(numbers(await second.sees("entry", 4)).sort(), [10, 11, 12, 20]);
    assert.deepEqual(topicsOf(second.named("skein:gap")), [room, short]);
  });

  test(`${engine}: a stream has heartbeats, outlives idle_timeout, and is listed until its client leaves`, async () => {
    const topic = `lobby:${engine}`;
    const watcher = await open(`/socket/sse?topic=${topic}`, { edge: 1 });
    const ada = await open(`/quick/sse?topic=${topic}&user_id=ada`, { edge });
    await ada.sees("presence_state");
    await eventually("four comments", () => ada.body.match(/^:$/gm)?.length >= 4);
    assert.equal((await conns("--topic", topic)).match(/ sse /g).length, 2);
    assert.match(await (await fetch(`http://${fleet.edges[edge].admin}/metrics`)).text(), /^skein_socket_streams\S* [1-9]/m);
    ada.close();
    await eventually("ada has left", () => watcher.named("presence_diff").some(({ payload }) => payload.leaves.ada));
  });

  test(`${engine}: a disconnect ends the stream with its reason`, async () => {
    const stream = await open("/members/sse?topic=private:1", { edge, headers: { Authorization: `Bearer ${sign({ sub: engine })}` } });
    await call("disconnect", { user: engine, reason: "role\nchanged" });
    await stream.ends();
    assert.deepEqual(stream.events.at(-1), { type: "skein:disconnected", event: "skein:disconnected", topic: null, payload: { reason: "role\nchanged" } });
    await eventually("operators see the ending", async () => /kicked/.test(await conns("--user", engine)));
  });
}

test("a first request continues after an id or the cursor of a publish, and other ids are a gap", async () => {
  const { cursor } = await publish("feed:3", 1);
  const first = await open("/socket/sse?topic=feed:3");
  await first.sees("skein:joined");
  const joined = first.id; // the next message changes it
  await publish("feed:3", 2);
  for (const id of [cursor, joined]) {
    const stream = await open(`/socket/sse?topic=feed:3&last_event_id=${id}`);
    assert.deepEqual(numbers(await stream.sees("entry")), [2]);
    assert.deepEqual(stream.named("skein:gap"), []);
  }
  for (const [topic, id] of [["feed:4", first.id], ["feed:3", `${first.id}zz`], ["feed:3", "1%0Adata:x"], ["feed:3", ",".repeat(20000)]]) {
    const stream = await open(`/socket/sse?topic=${topic}&last_event_id=${id}`);
    await stream.sees("skein:joined");
    assert.deepEqual(stream.events.map(({ event }) => event), ["skein:gap", "skein:joined"]);
  }
});

test("a rejection has a status and a reason", async () => {
  const expired = sign({ sub: "ada", exp: 1 });
  const many = (n) => Array.from({ length: n }, (_, i) => `topic=room:${i}`).join("&");
  for (const [path, status, topic, reason, options] of [
    ["/socket/sse", 400, null, /topic is required/],
    ["/socket/sse?topic=", 400, null, /1 to 1024 bytes/],
    ["/socket/sse?topic=%ff", 400, null, /UTF-8/],
    [`/socket/sse?${many(201)}`, 400, null, /at most 200/],
    [`/socket/sse?${many(6)}`, 400, "room:5", /too many channels/],
    ["/socket/sse?topic=room:1", 405, null, /use GET/, { method: "POST" }],
    ["/plain/sse?topic=room:1", 404, null, /set the option sse/],
    ["/socket/sse?topic=room:1&topic=other", 404, "other", /unmatched topic/],
    ["/socket/sse?topic=room:1&topic=ticket:7", 403, "ticket:7", /not your ticket/],
    ["/socket/sse?topic=ticket:down", 502, "ticket:down", /unavailable/],
    ["/socket/sse?topic=private:1", 403, "private:1", /token required/],
    [`/socket/sse?topic=private:1&token=${expired}`, 403, "private:1", /token expired/],
    ["/socket/sse?topic=private:1", 403, "private:1", /expired/, { headers: { Authorization: `Bearer ${expired}` } }],
    [`/members/sse?topic=private:2&token=${sign({ topics: ["private:1"] })}`, 403, "private:2", /not allowed by token/],
    [`/members/sse?topic=room:1&token=${expired}`, 403, null, /token expired/],
    ["/app/red/sse?topic=room:1", 401, null, /log in/],
    ["/socket/sse?topic=room:1", 403, null, /origin not allowed/, { headers: { Origin: "https://other.example" } }],
    ["/socket/sse?topic=room:1", 403, null, /origin not allowed/, { headers: { "Sec-Fetch-Mode": "no-cors" } }],
  ]) {
    const stream = await open(path, { ...options, headers: { Origin: site, ...options?.headers } });
    await stream.ends();
    const body = JSON.parse(stream.body);
    assert.deepEqual([stream.status, body.topic], [status, topic], path);
    assert.match(body.reason, reason);
    assert.equal(stream.headers["access-control-allow-origin"], body.reason === "origin not allowed" ? undefined : site);
  }
});

test("EventSource gets a temporary failure as a stream that keeps its id", async () => {
  const first = await open("/socket/sse?topic=feed:5");
  await first.sees("skein:joined");
  const stream = await open("/socket/sse?topic=feed:5&topic=ticket:down", { headers: { Accept: "text/event-stream", "Last-Event-ID": first.id } });
  await stream.ends();
  assert.deepEqual([stream.status, stream.id, stream.events.map(({ event, payload }) => [event, payload.reason])], [200, first.id, [["skein:disconnected", "unavailable"]]]);
  assert.match(stream.body, /^retry: \d+$/m);
});

test("a closed channel stays closed, and status 204 follows the last one", async () => {
  for (const mount of ["/socket", "/members"]) {
    const path = `${mount}/sse?topic=room:x&topic=room:y&token=${sign({ sub: "bob" })}`;
    const first = await open(path);
    await call("channels/close", { topic: "room:x", all_users: true, reason: "archived" });
    await publish("room:y", 1);
    await first.sees("entry");
    assert.deepEqual((await first.sees("skein:closed")).map(({ topic, payload }) => [topic, payload.reason]), [["room:x", "archived"]]);
    const second = await open(path, { headers: { "Last-Event-ID": first.id } });
    await call("channels/close", { topic: "room:y", all_users: true });
    await second.ends();
    assert.deepEqual(topicsOf(second.named("skein:joined")), ["room:y"]);
    assert.equal((await open(path, { headers: { "Last-Event-ID": second.id } })).status, 204);
    const anew = await open(`${path}&last_event_id=${second.id}`);
    await anew.sees("skein:gap", 2);
    anew.close();
  }
});

test("an expired token is an event, and ends a stream that needs it", async () => {
  let [needs, member, stays] = [];
  await eventually("three streams open before their token expires", async () => {
    const token = sign({ sub: "eve", exp: Math.ceil(Date.now() / 1000) + 2 });
    const urls = ["/socket/sse?topic=private:1&topic=private:2", "/members/sse?topic=room:e", "/socket/sse?topic=room:e"];
    [needs, member, stays] = await Promise.all(urls.map((url) => open(`${url}&token=${token}`)));
    return [needs, member, stays].every(({ status }) => status === 200);
  });
  for (const stream of [needs, member]) {
    await stream.ends();
    const notices = stream.events.filter(({ event }) => event !== "skein:joined");
    assert.deepEqual(notices.map(({ event, payload }) => [event, payload.reason]), [["skein:token_expired", "token expired"], ["skein:disconnected", "token expired"]]);
  }
  await stays.sees("skein:token_expired");
  await publish("room:e", 1);
  await stays.sees("entry");
});

/** listen opens an EventSource in a page, and returns a function that waits for its events. */
async function listen(page, url, names) {
  await page.evaluate(([url, names]) => {
    const source = new EventSource(url, { withCredentials: true });
    globalThis.events = [];
    for (const name of names) source.addEventListener(name, ({ type, data }) => globalThis.events.push({ type, ...(data && JSON.parse(data)) }));
  }, [url, names]);
  return sees(page);
}

const sees = (page) => (type, count) => eventually(`${count} of ${type}`, async () => {
  const found = (await page.evaluate(() => globalThis.events)).filter((event) => event.type === type);
  return found.length >= count && found;
});

test("Chromium: cookies reach the handler, and names and payloads stay data", async () => {
  const page = await browser.page(site);
  const awaits = await listen(page, `${fleet.edges[0].url}/app/red/sse?topic=ticket:1&topic=feed:odd&topic=room:%0Adata:x&lang=de`, ["message", "open", "error", "welcome", "skein:joined", " a:b"]);
  await awaits("welcome", 1);
  assert.deepEqual((await awaits("skein:joined", 3)).find(({ topic }) => topic === "ticket:1").payload, { open: 3 });
  const { info, params } = calls.findLast(({ path }) => path === "/connect");
  assert.deepEqual([info.transport, info.mount, params.team], ["sse", "/app/red", "red"]);
  const join = calls.findLast(({ path }) => path === "/join");
  assert.deepEqual([join.caller.user, join.params.lang], ["ada", "de"]);

  const names = ["error", "open", "a\nevent: b", "a\r\rid: 1", "\0"];
  const payload = { text: "a\n\ndata: b\r\u2028", large: "x".repeat(100_000) };
  for (const event of names) await call("publish", JSON.stringify({ topic: "feed:odd", event, payload }, null, "\r\n"));
  await call("publish", { topic: "room:\ndata:x", event: " a:b", binary: "AQID" });
  assert.deepEqual(await awaits(" a:b", 1), [{ type: " a:b", topic: "room:\ndata:x", event: " a:b", payload: { _skein_b64: "AQID" } }]);
  assert.deepEqual(await awaits("message", names.length), names.map((event) => ({ type: "message", topic: "feed:odd", event, payload })));
  assert.deepEqual([(await awaits("open", 1)).length, await awaits("error", 0)], [1, []]);
  await page.close();
});

// Pages have copied this function from the manual of 0.3.0.
const copiedFollow = `async function follow(url, getToken, listeners, id = "") {
  let source
  const again = (delay) => {
    source?.close()
    setTimeout(() => follow(url, getToken, listeners, id), delay)
  }
  try {
    source = new EventSource(\`\${url}&\${new URLSearchParams({ token: await getToken(), last_event_id: id })}\`)
  } catch (error) {
    console.error(error)
    return again(5000)
  }
  for (const name of new Set(["skein:joined", ...Object.keys(listeners)])) {
    source.addEventListener(name, ({ data, lastEventId }) => {
      id = lastEventId || id // Node's package eventsource leaves it empty in events without an id
      listeners[name]?.(JSON.parse(data))
    })
  }
  source.addEventListener("skein:token_expired", () => again(0))
  source.addEventListener("error", () => source.readyState === EventSource.CLOSED && again(5000))
}`;

test("Chromium: a copy of the old follow renews its token, also after a failure, and loses nothing", async () => {
  const page = await browser.page(site);
  let tokens = 0;
  await page.exposeFunction("getToken", () => {
    if (++tokens === 2) throw new Error("the backend restarts");
    return sign(tokens > 1 ? { sub: "ada" } : { sub: "ada", exp: Math.ceil(Date.now() / 1000) + 2 });
  });
  await page.evaluate(`globalThis.events = []
    ${copiedFollow}
    const note = (event) => events.push({ type: event.event, ...event })
    follow("${fleet.edges[0].url}/members/sse?topic=private:renewed", getToken, { entry: note, "skein:joined": note, "skein:gap": note })`);
  await sees(page)("skein:joined", 1);
  let sent = 0;
  await eventually("a second token", async () => (await publish("private:renewed", ++sent)) && tokens > 1);
  await publish("private:renewed", ++sent);
  assert.deepEqual(numbers(await sees(page)("entry", sent)), Array.from({ length: sent }, (_, i) => i + 1));
  assert.deepEqual(await sees(page)("skein:gap", 0), []);
  await page.close();
});

test("Chromium: a copy of the old follow keeps its other topics after a member was removed", async () => {
  const page = await browser.page(site);
  let [teams, tokens] = [["old"], 0];
  await page.exposeFunction("getToken", () => ++tokens && sign({ sub: "old", teams, exp: Math.ceil(Date.now() / 1000) + 3 }));
  await page.evaluate(`globalThis.events = []
    ${copiedFollow}
    const note = (event) => events.push({ type: event.event, ...event })
    follow("${fleet.edges[0].url}/socket/sse?topic=team:old&topic=private:old", getToken, { entry: note, "skein:joined": note, "skein:closed": note })`);
  await sees(page)("skein:joined", 2);
  // A close between two streams would reach none of them.
  await eventually("the close", async () => (await call("channels/close", { topic: "team:old", user: "old" })) && (await sees(page)("skein:closed", 0)).length > 0);
  teams = [];
  const before = tokens;
  await eventually("a token without the team", () => tokens > before);
  await publish("private:old", 1);
  assert.deepEqual(numbers(await sees(page)("entry", 1)), [1]);
  await page.close();
});

/** following calls follow, and returns it with the names and topics of its events. */
function following(t, path, getToken, options) {
  const [seen, entries, errors] = [[], [], []];
  const note = ({ event, topic }) => seen.push(`${event} ${topic}`);
  const listeners = { entry: ({ payload }) => entries.push(payload.n), "skein:joined": note, "skein:closed": note, "skein:rejected": note, "skein:gap": note };
  const stream = follow(fleet.edges[0].url + path, getToken, listeners, { onError: (error) => errors.push(error), ...options });
  t.after(() => (stream.close(), assert.deepEqual(errors, [])));
  const count = (what) => seen.filter((each) => each === what).length;
  return { stream, seen, entries, count, sees: (what, times = 1) => eventually(`${times} of ${what}`, () => count(what) >= times) };
}

test("follow keeps a closed topic closed, and the others continue through renewals", async (t) => {
  let teams = ["a"];
  const f = following(t, "/socket/sse?topic=team:a&topic=private:a", () => sign({ sub: "ann", teams, exp: Math.ceil(Date.now() / 1000) + 3 }));
  await f.sees("skein:joined team:a");
  await eventually("the close", async () => (await call("channels/close", { topic: "team:a", user: "ann" })) && f.count("skein:closed team:a"));
  teams = [];
  const joins = f.count("skein:joined private:a");
  let sent = 0;
  await eventually("a renewal", async () => (await publish("private:a", ++sent)) && f.count("skein:joined private:a") > joins);
  await eventually("all messages", () => f.entries.length >= sent);
  assert.deepEqual(f.entries, Array.from({ length: sent }, (_, i) => i + 1));
  assert.deepEqual(f.seen.filter((what) => /gap|rejected/.test(what)), []);
});

test("follow continues without a rejected topic, and resumes it when it is allowed again", async (t) => {
  let teams = ["é"];
  const path = "/socket/sse?topic=team:é&topic=private:b";
  const f = following(t, path, () => sign({ sub: "ben", teams }));
  await f.sees("skein:joined team:é");
  teams = [];
  await call("disconnect", { user: "ben" });
  await f.sees("skein:rejected team:é");
  await publish("team:é", 2);
  await publish("private:b", 1);
  await eventually("the other topic", () => f.entries.length === 1);
  teams = ["é"];
  await eventually("the missed message", () => f.entries.length === 2);
  assert.deepEqual([f.entries, f.seen.filter((what) => what.includes("gap"))], [[1, 2], []]);

  f.stream.close();
  await publish("team:é", 3);
  const next = following(t, path, () => sign({ sub: "ben", teams }), { since: f.stream.cursor, onLoad: assert.fail });
  await eventually("the message since the cursor", () => next.entries.includes(3));
});

test("a stream keeps its token once, and joins do not receive an accepted one", async () => {
  const heap = async () => Number((await (await fetch(`http://${fleet.edges[1].admin}/debug/pprof/heap?gc=1&debug=1`)).text()).match(/# HeapAlloc = (\d+)/)[1]);
  const [count, size] = [40, 11_000];
  for (const [mount, kind, exp] of [["/many", "room", 1], ["/named", "sent", undefined]]) {
    const query = `${Array.from({ length: 50 }, (_, i) => `topic=${kind}:${i}`).join("&")}&token=${sign({ sub: "ada", groups: "x".repeat(size), ...(exp && { exp }) })}`;
    const [before, opened] = [await heap(), []];
    while (opened.length < count) opened.push(await open(`${mount}/sse?${query}`, { edge: 1 }));
    assert.deepEqual(new Set(opened.map(({ status }) => status)), new Set([200]));
    const kept = ((await heap()) - before) / count;
    assert.ok(kept < 20 * size, `a stream of ${kind} topics keeps ${kept} bytes`); // 50 copies are above 50 times the size
    opened.forEach((stream) => stream.close());
  }
  await open(`/named/sse?topic=ticket:named&lang=de&lastEventId=-&jwt=${sign({ sub: "ada" })}`);
  assert.deepEqual(Object.keys(calls.findLast(({ path }) => path === "/join").params).sort(), ["_skein", "lang"]);
});

test("Chromium: a page of another origin cannot open a stream as the user", async (t) => {
  const other = http.createServer((_, response) => response.setHeader("content-type", "text/html").end("<title>other</title>")).listen(0, host);
  await once(other, "listening");
  t.after(() => other.close());
  const page = await browser.page(site); // sets the cookie
  for (const way of ["img", "script", "iframe", "object", "location"]) {
    await page.goto(`http://${host}:${other.address().port}`);
    const url = `${fleet.edges[0].url}/app/red/sse?topic=ticket:1&way=${way}`;
    const ended = Promise.any(["response", "requestfailed"].map((event) => page.waitForEvent(event, (it) => it.url() === url)));
    await page.evaluate(([way, src]) => {
      if (way === "location") setTimeout(() => (location.href = src));
      else document.body.append(Object.assign(document.createElement(way), { src, data: src }));
    }, [way, url]);
    await ended;
    if (way === "location") await page.getByText("origin not allowed").waitFor();
  }
  assert.deepEqual(calls.filter(({ params }) => params?.way), []);
  await page.close();
});

test("Chromium: EventSource receives each message once through a drain and a killed edge", async (t) => {
  let current = 0;
  const proxy = await new Proxy(() => [fleet.edges[current].host]).start();
  t.after(() => proxy.stop());
  const page = await browser.page(site);
  const awaits = await listen(page, `${proxy.url}/socket/sse?topic=long:even&topic=long:uneven`, ["entry", "skein:joined", "skein:gap", "skein:disconnected"]);
  await awaits("skein:joined", 2);
  let [sent, stopping] = [0, false];
  const publishing = eventually("the faults are over", async () => {
    await (++sent % 2 ? publish("long:uneven", sent) : call("publish", { topic: "long:even", event: "entry", binary: btoa(sent) }));
    return stopping;
  }, 600_000);

  await run("skein", ["drain", fleet.edges[0].id, "--presence", fleet.presence[0].grpc]);
  assert.match((await awaits("skein:disconnected", 2))[1].payload.reason, /draining/); // the first reconnect reaches the same edge
  current = 2;
  await awaits("skein:joined", 4);
  current = 1;
  await fleet.edges[2].stop("SIGKILL");
  await awaits("skein:joined", 6);
  stopping = true;
  await publishing;

  const received = (await awaits("entry", sent)).map(({ payload }) => payload.n ?? Number(atob(payload._skein_b64)));
  const all = Array.from({ length: sent }, (_, i) => i + 1);
  for (const rest of [0, 1]) assert.deepEqual(received.filter((n) => n % 2 === rest), all.filter((n) => n % 2 === rest));
  assert.deepEqual(await awaits("skein:gap", 0), []);
});
