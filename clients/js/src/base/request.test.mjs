// The requests of clients/js for tokens and lists, against a real HTTP server. The edge and the clock are mocked.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { SkeinClient, follow } from "../index.js";
import { App } from "../testing/scripted-app.mjs";
import { mockClock, settle } from "../testing/scripted-edge.mjs";
import { ListApp } from "../testing/scripted-list.mjs";

const loginPage = "<!doctype html><title>Log in</title>";

/** until needs no timer, because those are mocked. */
async function until(condition) {
  const end = performance.now() + 60_000;
  for (await settle(); !condition(); await settle()) assert.ok(performance.now() < end, `never: ${condition}`);
}

/** backend responds with its field response: a status, a body and headers. It leaves the request open for null. */
async function backend(t, response) {
  const state = { response, requests: [], abandoned: 0 };
  const server = createServer((request, writer) => {
    state.requests.push(request);
    const current = typeof state.response === "function" ? state.response(request) : state.response;
    const [status, body, headers] = request.url === "/login?next=1" ? [200, loginPage] : current ?? [];
    if (status) writer.writeHead(status, { ...headers, connection: "close" }).end(body);
    else writer.on("close", () => state.abandoned++);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close().closeAllConnections());
  return Object.assign(state, { url: `http://127.0.0.1:${server.address().port}` });
}

async function listOf(t, response) {
  const server = await backend(t, response);
  const app = new ListApp(t, { load: `${server.url}/items?key=secret` });
  t.after(() => app.client.close());
  await app.accept();
  await until(() => app.state !== "loading" || (!response && server.requests.length > 0));
  return { app, server };
}

async function clientOf(t, response, options) {
  const server = await backend(t, response);
  const app = new App(t, { getToken: new URL("/token", server.url), param: "token", ...options });
  t.after(() => app.client.close());
  await until(() => app.conns.length + app.errors.length > 0 || (!response && server.requests.length > 0));
  return { app, server, token: () => new URL(app.conns.at(-1).url).searchParams.get("token") };
}

test("a load keeps its URL, and asks caches to pass it on", async (t) => {
  const { app, server } = await listOf(t, [200, '[{"id": 1}]']);
  const requests = server.requests.map(({ url, headers }) => [url, headers["cache-control"]]);
  assert.deepEqual([app.shown, requests], ["1", [["/items?key=secret", "no-cache"]]]);
});

test("a response from a shared cache is requested again with a new URL", async (t) => {
  const cached = [200, '[{"id": 1}]', { age: "40" }];
  const { app } = await listOf(t, ({ url }) => (/secret&_=\w+$/.test(url) ? [200, '[{"id": 2}]'] : cached));
  assert.equal(app.shown, "2");
});

test("a page with a service worker uses a new URL at once", async (t) => {
  const original = Object.getOwnPropertyDescriptor(globalThis, "navigator");
  Object.defineProperty(globalThis, "navigator", { value: { serviceWorker: { controller: {} } }, configurable: true });
  t.after(() => (original ? Object.defineProperty(globalThis, "navigator", original) : delete globalThis.navigator));
  const { server } = await listOf(t, [200, "[]"]);
  assert.match(server.requests[0].url, /secret&_=\w+$/);
});

for (const [response, reason] of [
  [[500, "[]"], "/items: status 500"],
  [[200, "null"], "/items: the result is not an array but null; return [] for an empty list"],
  [[200, '{"data": []}'], "/items: the response is not a JSON array"],
  [[200, "[{}]"], '/items: an item has no id; give each item the field "id", with a string or a number'],
  [
    [302, "", { location: "/login?next=1" }],
    "/items: the response is not a JSON array but HTML, such as a login page; it was redirected to /login",
  ],
]) {
  test(`a load fails with ${response[0]} ${response[1]}`, async (t) => {
    const { app, server } = await listOf(t, response);
    assert.equal(app.state.replaceAll(server.url, ""), `loading: ${reason}`);
  });
}

async function queryOf(t, response, options) {
  const server = await backend(t, response);
  const app = new App(t);
  t.after(() => app.client.close());
  const query = app.client.query("room:1", { load: `${server.url}/data?key=secret`, ...options });
  await app.accept();
  await until(() => query.status !== "loading" || query.error);
  return { app, server, query };
}

for (const [response, data, reason] of [
  [[200, "null"], null], [[200, "0"], 0], [[200, "false"], false], [[204], null],
  [[200, ""], undefined, "/data: the response is not JSON"],
  [[200, '{"cut": '], undefined, "/data: the response is not JSON"],
  [[200, loginPage], undefined, "/data: the response is not JSON but HTML, such as a login page"],
  ...[401, 403, 404, 406].map((status) => [[status, "{}"], undefined, `/data: status ${status}`]),
]) {
  test(`a query gets ${response[0]} ${response[1]}`, async (t) => {
    const { server, query } = await queryOf(t, response);
    assert.deepEqual([query.data, query.error?.reason.replace(server.url, "")], [data, reason]);
    assert.equal(query.error?.status, response[0] >= 400 ? response[0] : undefined);
  });
}

for (const [headers, milliseconds] of [
  [{ "retry-after": "30" }, 30_000],
  [{ "retry-after": "Fri, 01 Jan 2027 00:00:30 GMT", date: "Fri, 01 Jan 2027 00:00:00 GMT" }, 30_000],
  [{ "retry-after": "soon" }, undefined],
]) {
  test(`Retry-After can be ${headers["retry-after"]}`, async (t) => {
    const { query } = await queryOf(t, [503, "", headers]);
    assert.equal(query.error.retry_after_ms, milliseconds);
  });
}

test("a list obeys Retry-After", async (t) => {
  const { app, server } = await listOf(t, [429, "", { "retry-after": "30" }]);
  const fetch = t.mock.method(globalThis, "fetch");
  await app.pass(29_000);
  assert.equal(fetch.mock.callCount(), 0);
  server.response = [200, "[]"];
  await app.pass(9000);
  await until(() => app.state === "current");
});

test("a request accepts only JSON, unless its route refuses that", async (t) => {
  const { server, query } = await queryOf(t, ({ headers }) => (headers.accept.includes("*/*") ? [200, "1"] : [406]));
  query.reload();
  await until(() => server.requests.length === 3);
  const any = "application/json, */*;q=0.1";
  assert.deepEqual(server.requests.map(({ headers }) => headers.accept), ["application/json", any, any]);
  assert.equal(query.data, 1);
});

for (const [form, headers] of Object.entries({
  object: { Authorization: "Bearer a", ACCEPT: "text/json", "X-Absent": undefined },
  Headers: new Headers({ Authorization: "Bearer a", Accept: "text/json" }),
  function: async () => [["Authorization", "Bearer a"], ["Accept", "text/json"]],
})) {
  test(`headers can be given as ${form}`, async (t) => {
    const { server } = await queryOf(t, [200, "1"], { headers });
    const { authorization, accept, "x-absent": absent } = server.requests[0].headers;
    assert.deepEqual([authorization, accept, absent], ["Bearer a", "text/json", undefined]);
  });
}

test("the error for an invalid header does not quote its value", async (t) => {
  const { query, server } = await queryOf(t, [200, "1"], { headers: { Authorization: "Bearer sec\nret" } });
  assert.deepEqual([query.error.reason, server.requests], ['the header "authorization" has an invalid value', []]);
});

for (const [platform, navigator, url] of [
  ["React Native", { product: "ReactNative" }, /secret&_=\w+$/],
  ["a sandboxed frame", Object.defineProperty({}, "serviceWorker", { get: () => assert.fail("denied") }), /secret$/],
]) {
  test(`a request works in ${platform}`, async (t) => {
    const original = Object.getOwnPropertyDescriptor(globalThis, "navigator");
    Object.defineProperty(globalThis, "navigator", { value: navigator, configurable: true });
    t.after(() => (original ? Object.defineProperty(globalThis, "navigator", original) : delete globalThis.navigator));
    const { server } = await queryOf(t, [200, "1"]);
    assert.match(server.requests[0].url, url);
  });
}

test("leave aborts the request of a load", async (t) => {
  const { app, server } = await listOf(t, null);
  app.list.leave();
  await until(() => server.abandoned === 1);
  assert.deepEqual(app.errors, []);
});

for (const body of ['{"token": "a.b.c"}', "a.b.c\n", '"a.b.c"']) {
  test(`a token can be ${body.trim()}`, async (t) => {
    const { server, token } = await clientOf(t, [200, body, { "content-type": "text/html" }]);
    assert.deepEqual([token(), server.requests[0].headers["cache-control"]], ["a.b.c", "no-cache"]);
  });
}

for (const body of [loginPage, '{"jwt": "a.b.c"}', "null", "", "Please log in"]) {
  test(`"${body}" is no token`, async (t) => {
    const { app } = await clientOf(t, [200, body]);
    assert.match(app.errors[0], /\/token: the response is not \{"token": "..."\} or a token/);
    assert.deepEqual([app.conns, app.client.refusal, app.errors[0].includes("a.b.c")], [[], null, false]);
  });
}

test("a token in place of the URL throws, and is not quoted", () => {
  const message = 'SkeinClient: getToken must be a function, or a URL with a slash such as "/token"';
  for (const getToken of ["a.b.c", ""]) assert.throws(() => new SkeinClient("/socket", { getToken }), { message });
});

test("a request for a token is aborted at its time limit, and by a disconnect", async (t) => {
  const { app, server } = await clientOf(t, null);
  await app.pass(10_000);
  await until(() => server.abandoned === 1);
  await app.pass(1000);
  await until(() => server.requests.length === 2);
  app.client.disconnect();
  await until(() => server.abandoned === 2);
  assert.deepEqual(app.errors, ["SkeinClient: getToken took more than 10000 ms"]);
});

for (const [status, cause] of [
  [401, (app) => app.conns[0].onclose({ code: 1006 })],
  [403, (app) => app.client.refreshToken()],
]) {
  test(`${status} ends the login, and the next login continues`, async (t) => {
    const { app, server, token } = await clientOf(t, [200, "first"]);
    const list = app.client.list("room:1", { event: "item", load: () => [] });
    await app.accept();
    let refusal;
    app.client.onState(() => (refusal = app.client.refusal));
    server.response = [status, ""];
    await cause(app);
    for (const requests of [3, 4]) {
      await until(() => app.client.state === "waiting");
      await app.pass(10_000);
      await until(() => server.requests.length >= requests - 1 && app.client.state === "waiting");
    }
    assert.deepEqual([refusal, list.error.reason, app.conns.length], ["logged out", "logged out", 1]);
    assert.deepEqual(app.errors, ["the connection was refused: logged out"]);
    server.response = [200, "second"];
    await app.pass(10_000);
    await until(() => app.conns.length === 2);
    await app.accept();
    assert.deepEqual([token(), refusal], ["second", null]);
  });
}

test("a valid token is used while its URL fails, until that reveals a logout", async (t) => {
  const { app, server, token } = await clientOf(t, [200, "first"]);
  app.conns[0].onopen();
  server.response = [503, ""];
  app.conns[0].onclose({ code: 1006 });
  await app.pass(1000);
  await until(() => app.conns.length === 2);
  assert.deepEqual([token(), app.client.refusal], ["first", null]);
  app.conns[1].onopen();
  await until(() => app.errors.length === 2);
  server.response = [401, ""];
  await app.pass(1000);
  await until(() => app.client.refusal === "logged out");
  assert.equal(app.client.state, "waiting");
});

test("a late token of another login ends the connection that the old one has opened", async (t) => {
  const { app, server, token } = await clientOf(t, [200, "ada"]);
  app.conns[0].onopen();
  server.response = [503, ""];
  app.conns[0].onclose({ code: 1006 });
  await app.pass(1000);
  await until(() => app.conns.length === 2);
  server.response = [200, "bob"];
  await app.drain("ada");
  await until(() => app.client.state === "waiting");
  await app.pass(1000);
  await until(() => token() === "bob");
});

for (const [name, user, status, isSettled, refusal] of [
  ["checks its login, although its token names nobody", null, 401, ({ client }) => client.refusal, "logged out"],
  ["does not use the token of a user who may have logged out", "ada", 503, ({ errors }) => errors.length > 0, null],
]) {
  test(`a page from the back-forward cache ${name}`, async (t) => {
    globalThis.window = new EventTarget();
    const { app, server } = await clientOf(t, [200, "first"], { user });
    t.after(() => delete globalThis.window);
    app.conns[0].onopen();
    window.dispatchEvent(new Event("pagehide"));
    server.response = [status, ""];
    window.dispatchEvent(new Event("pageshow"));
    await app.pass(1);
    await until(() => isSettled(app) || app.conns.length > 1);
    assert.deepEqual([app.client.refusal, app.conns.length], [refusal, 1]);
  });
}

test("a planned move needs no new token", async (t) => {
  const { app, server } = await clientOf(t, [200, "first"]);
  app.conns[0].onopen();
  app.conns[0].onclose({ code: 1012 });
  await app.pass(1000);
  assert.deepEqual([app.conns.length, server.requests.length], [2, 1]);
});

test("a token that arrives during a move only shortens the absence", async (t) => {
  const { app } = await clientOf(t, [200, "first"]);
  app.conns[0].onopen();
  app.conns[0].onclose({ code: 1012 });
  await app.pass(1000);
  app.conns[1].onclose({ code: 1006 });
  await app.pass(2000);
  await until(() => app.conns.length === 3);
  const away = new URL(app.conns[2].url).searchParams.get("_skein_away");
  assert.ok(away !== null && away <= 2000, `away for ${away} ms`);
});

/** streams lets follow read scripted responses, and get its tokens from a server. */
function streams(t, server) {
  const state = { all: [], reasons: [] };
  const fetch = async (url, { signal }) => new Response(new ReadableStream({
    start(body) {
      signal.addEventListener("abort", () => body.error(signal.reason));
      const write = (event, payload) =>
        body.enqueue(Buffer.from(`retry: 1\ndata: ${JSON.stringify({ topic: null, event, payload })}\n\n`));
      state.all.push({ url, write });
    },
  }), { headers: { "content-type": "text/event-stream" } });
  const listeners = { "skein:rejected": ({ payload }) => state.reasons.push(payload.reason) };
  const feed = follow("http://edge/sse?topic=feed", `${server.url}/token`, listeners, { fetch, onError() {} });
  t.after(() => feed.close());
  return state;
}

test("a stream that reconnects with the token of a check does not ask for another one", async (t) => {
  const server = await backend(t, () => [200, `token-${server.requests.length}`]);
  const { all } = streams(t, server);
  await until(() => all.length === 1);
  all[0].write("skein:user", { user: "ada", check_login: true });
  await until(() => all.length === 2);
  assert.equal(all[1].url, "http://edge/sse?topic=feed&token=token-2");
});

test("a stream continues an unfinished check after the next move", async (t) => {
  const server = await backend(t, [200, "first"]);
  const { all, reasons } = streams(t, server);
  await until(() => all.length === 1);
  server.response = [500, ""];
  all[0].write("skein:user", { user: "ada", check_login: true });
  all[0].write("skein:disconnected", { reason: "restart" });
  await until(() => all.length === 2);
  server.response = [401, ""];
  all[1].write("skein:user", { user: "ada" });
  await until(() => reasons.includes("logged out"));
});

test("a response that may be older than the logout does not end the check", async (t) => {
  const { app, server } = await clientOf(t, [200, "first"]);
  app.conns[0].onopen();
  server.response = () => {
    server.response = [401, ""];
    app.write(null, null, "phoenix", "skein:user", { user: "ada", check_login: true });
    return [200, "first"];
  };
  void app.client.refreshToken();
  await until(() => app.client.refusal === "logged out");
});

test("a load with the status 401 reveals a logout", async (t) => {
  const { app, server } = await clientOf(t, [200, "first"]);
  server.response = [401, ""];
  const list = app.client.list("room:1", { event: "item", load: `${server.url}/items` });
  await app.accept();
  await until(() => list.error?.reason === "logged out");
  assert.equal(list.channel.state, "waiting");
});

test("follow gets its token from a URL, and stops at the end of the login", async (t) => {
  const server = await backend(t, ({ url }) => (url === "/token" ? [200, "first"] : null));
  const rejections = [];
  const listeners = { "skein:rejected": ({ payload }) => rejections.push(payload) };
  const feed = follow(`${server.url}/sse?topic=feed`, `${server.url}/token`, listeners);
  t.after(() => feed.close());
  await until(() => server.requests[1]?.url.endsWith("token=first"));
  server.response = [401, ""];
  assert.equal(await feed.refresh(), false);
  await until(() => server.abandoned === 1);
  assert.deepEqual(rejections, [{ reason: "logged out", status: 401 }]);
});

test("follow reports a stream that keeps failing, once", async (t) => {
  const pass = mockClock(t);
  const errors = [];
  const fetch = t.mock.fn(async () => new Response("", { status: 502 }));
  const onError = ({ message }) => errors.push(message);
  const feed = follow("http://edge/sse?topic=feed", null, {}, { fetch, onError });
  while (fetch.mock.callCount() < 6) await pass(1000);
  feed.close();
  assert.deepEqual(errors, ["follow: the stream keeps failing: status 502; the client keeps trying"]);
  assert.equal(feed.loaded, false);
});
