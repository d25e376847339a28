// The mistakes of a beginner with one server and one page, and what skein doctor says about each.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { createHash, createHmac } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { describe, test } from "node:test";
import { Socket } from "phoenix";
import WebSocket from "ws";
import { addresses, binaries } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

const origin = "https://app.example";
const skein = `${binaries}/skein`;
const secret = "a secret of the application, for tokens!";

/** withClaims returns the part of a case in which the page has a token with these claims. */
function withClaims(claims) {
  const parts = [{ alg: "HS256" }, { exp: 4_000_000_000, ...claims }];
  const text = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return { tokens: true, params: { token: `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}` } };
}

const errorReply = [200, { reply: { status: "error", response: { reason: "private" } } }];
const broadcastTo = (...topics) => [200, { broadcasts: topics.map((topic) => ({ topic, event: { name: "said" } })) }];

/** application accepts the cookie "session". routes replaces the status and the body of a route. */
async function application(t, routes = {}) {
  const server = http.createServer((request, response) => {
    const route = request.url.slice(1);
    const login = request.headers.cookie?.includes("session=") ? [200, { user: "ada" }] : [401, { reason: "not logged in" }];
    const [status, body] = routes[route] ?? (route === "connect" ? login : [200, {}]);
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return `http://127.0.0.1:${server.address().port}`;
}

/** serve starts skein serve, and returns its addresses and a function that runs a command there. */
async function serve(t, { namespace, routes, tokens, options }) {
  const handler = await application(t, routes);
  const home = mkdtempSync(`${tmpdir()}/skein-doctor-`);
  const [listen, api, grpc, presence, admin, dashboard] = await addresses(6);
  writeFileSync(`${home}/token.key`, secret);
  const login = tokens ? { connect: "token", token_secrets: [`${home}/token.key`] } : { connect: "handler", connect_handler: handler, connect_cookies: ["session"] };
  writeFileSync(`${home}/skein.yaml`, JSON.stringify({
    ...login, check_origin: [origin], rejection_delay: "0s", api_keys: [], handler_calls: 32, ...options,
    namespaces: [{ topics: "room:*", join: "handler", push: "handler", handler, ...namespace }],
  }));
  const ports = ["--listen", listen, "--http", api, "--grpc", grpc, "--presence-grpc", presence, "--admin", admin, "--dashboard", dashboard];
  const env = { HOME: home, SKEIN_HANDLER_SECRET: `whsec_${btoa("0123456789abcdefghijklmnopqrstuv")}` };
  const child = spawn(skein, ["serve", "--config", `${home}/skein.yaml`, ...ports], { env, stdio: "ignore" });
  t.after(() => {
    child.kill("SIGKILL");
    rmSync(home, { recursive: true, force: true });
  });
  await eventually("Skein is ready", () => fetch(`http://${admin}/readyz`).then(({ ok }) => ok, () => false));
  const command = (...args) => new Promise((resolve) => {
    execFile(skein, [...args, "--router", grpc, "--presence", presence], { env: { HOME: home }, signal: t.signal }, (error, out, err) => resolve(`${out}${err}exit ${error?.code ?? 0}`));
  });
  return { listen, api, command };
}

/** use opens a page, and returns a function with which it pushes and the backend publishes. */
function use(t, server, { port = "listen", path = "/socket", headers, params, topic = "room:1", payload = {}, publish = {}, query = true }) {
  const transport = class extends WebSocket {
    constructor(url) {
      super(query ? url : url.split("?")[0], { headers: { origin, cookie: "session=private", ...headers } });
    }
  };
  const socket = new Socket(`ws://${server[port]}${path}`, { transport, params, reconnectAfterMs: () => 100, rejoinAfterMs: () => 100 });
  const channel = socket.channel(topic);
  socket.connect();
  channel.join();
  t.after(() => {
    channel.leave();
    socket.disconnect();
  });
  return async () => {
    if (channel.canPush()) channel.push("say", payload, 1000);
    const body = publish.body ?? JSON.stringify({ topic: publish.topic ?? "room:1", event: "news", payload: {} });
    const response = await fetch(`http://${server[publish.port ?? "api"]}${publish.path ?? "/v1/publish"}`, { method: "POST", body, headers: publish.headers });
    await response.text();
  };
}

/** says repeats the traffic until doctor prints the expected text. */
async function says(t, server, expected, traffic = () => {}) {
  let text = "";
  await eventually(`doctor says ${expected}`, async () => {
    for (let i = 0; i < 3; i++) await traffic();
    text = await server.command("doctor", "--for", "0s");
    return expected.test(text);
  }).catch((error) => assert.fail(`${error.message}\n${text}`));
  assert.doesNotMatch(text, /\b(edge|router|fleet)s?\b|private/i);
  return text;
}

// A visitor of a correct server looks the same as all other cases, so doctor exits with 0 for them.
const faults = [
  "no join route", "a push route that crashes", "a form in place of JSON", "a batch without events", "a publish to a pattern",
  "an empty response", "PHP's empty array", "an error reply to a join",
  "a publish to a pattern beside working broadcasts", "a publish with an empty variable",
];

const cases = [
  ["no mistake", {}, /^Nothing is wrong: checked Skein.*connect +1 +0.*join +1 +0.*push +[1-9]\d* +0.*publish +[1-9]\d* +0.*delivery +[1-9]/s],
  ["another origin", { headers: { origin: "http://app.example" } }, /every connect fails.*http:\/\/app.example.*check_origin/s],
  ["another cookie", { headers: { cookie: "sid=private" } }, /every connect fails.*passed \[\] of the cookies \["sid"\]/],
  ["no cookie", { headers: { cookie: "" } }, /^Nothing is wrong.*connect +0 +([3-9]|\d\d+) .*sent no cookie.*without a login/s],
  ["a cookie that the application refuses", { routes: { connect: [401, { reason: "no session" }] } }, /every connect fails.*may\s+be\s+right/s],
  ["an empty token", { tokens: true, params: { token: "" } }, /^Nothing is wrong.*connect +0 +([3-9]|\d\d+) .*without a login/s],
  ["a token in another parameter", { tokens: true, params: { jwt: "eyJhbGciOiJIUzI1NiJ9.e30.private" } }, /every connect fails: token_missing.*"jwt"/],
  ["a proxy that removes the query string", { query: false }, /every join fails.*removed\s+the\s+query\s+string/s],
  ["a proxy that removes the query string with the token", { query: false, tokens: true, params: { token: "private" } },
    /every connect fails: token_missing.*removed\s+the\s+query\s+string/s],
  ["a proxy that removes the subprotocol", { tokens: true }, /every connect fails.*Sec-WebSocket-Protocol/s],
  ["a URL with the transport", { path: "/socket/websocket" }, /every connect fails: path.*websocket\/websocket/],
  ["a page at the port of the API", { port: "api" }, /every connect fails: wrong_port/],
  ["a gateway before the handler", { routes: { connect: [403, {}] } }, /handler-rejects-all.*every connect fails/s],
  ["a topic without a namespace", { topic: "rooms:1" }, /every join fails: unmatched topic: topic "rooms:1"/],
  ["no join route", { routes: { join: [404, {}] } }, /404.*every join fails/s],
  ["a join route that refuses", { routes: { join: [403, { reason: "no member" }] } }, /every join fails.*no member/],
  ["an empty response", { routes: { join: [200] } }, /empty\s+body.*Respond\s+with\s+\{\}\s+or\s+status\s+204.*every join fails/s],
  ["PHP's empty array", { routes: { join: [200, []] } }, /Respond\s+with\s+\{\}.*stdClass/s],
  ["an error reply to a join", { routes: { join: errorReply } }, /"rejection".*every join fails/s],
  ["a broadcast to a topic without a namespace", { routes: { push: broadcastTo("", "users:bob") } },
    /publish +[1-9]\d* +[1-9].*handler: topic "users:bob" has no namespace/],
  ["a publish to a pattern beside working broadcasts", { routes: { push: broadcastTo("") }, publish: { topic: "room:*" } },
    /every publish fails.*not a pattern.*Only\s+the\s+broadcasts/s],
  ["a publish with an empty variable", { publish: { topic: "room:" } }, /every publish fails.*variable\s+is\s+empty/s],
  ["the user in another claim", withClaims({ user_id: "private" }), /claim "sub".*disconnect.*"user_id".*token_user_claim/s],
  ["topics bound to another claim", { ...withClaims({ sub: "ada", rooms: [1] }), namespace: { topics: "room:{room}" } }, /claim "room".*"rooms"/s],
  ["another claim as the presence key", { ...withClaims({ sub: "ada" }), namespace: { presence: { key: "claims.id" } } }, /claim "id": presence.key/],
  ["a claim that the connect handler omits", { namespace: { presence: { key: "claims.sub", meta: ["claims.name"] } } }, /claim "name": presence.meta/],
  ["another claim as the tenant", { ...withClaims({ sub: "ada", org: 7 }), options: { tenant_claim: "org_id" } }, /claim "org_id": tenant_claim/],
  ["the topics in another claim", { ...withClaims({ sub: "ada", channels: ["room:2"] }), namespace: { join: "token" } }, /claim "topics".*"channels"/s],
  ["claims without topics", { routes: { connect: [200, { claims: {} }] }, namespace: { join: "token" } },
    /every join fails: token required, or the claim topics.*"room:1".*\{"topics":\s+\["room:1"\]\}/s],
  ["pushes are denied", { namespace: { push: "deny" } }, /every push fails: push not allowed/],
  ["an event that is not listed", { namespace: { client_events: ["typing"] } }, /every push fails.*"say".*client_events/s],
  ["a string as the payload", { namespace: { push: "relay" }, payload: "hello" }, /every push fails: payload must be a JSON object/],
  ["a push route that crashes", { routes: { push: [500, {}] } }, /500.*every push fails/s],
  ["a push above the limit of the application", { routes: { push: [413, {}] } }, /every push fails: too large/],
  ["a join above the limit of the application", { routes: { join: [413, {}] } }, /every join fails: too large/],
  ["a form in place of JSON", { publish: { body: "topic=room:1" } }, /every publish fails: InvalidArgument/],
  ["a batch without events", { publish: { path: "/v1/publish/batch", body: '{"messages":[{"topic":"room:1"}]}' } }, /every publish fails: InvalidArgument.*event/],
  ["another path of the API", { publish: { path: "/api/publish" } }, /every publish fails.*\/api\/publish not found/],
  ["a publish at the port for clients", { publish: { port: "listen" } }, /every publish fails: wrong_port/],
  ["a publish from the page", { publish: { headers: { origin } } }, /every publish fails.*browsers/],
  ["a publish to a pattern", { publish: { topic: "room:*" } }, /every publish fails.*not a pattern/],
  ["a topic without subscribers", { publish: { topic: "room:2" } }, /^Nothing is wrong.*"room:2" had no subscriber.*"room:1"/s],
];

describe("doctor follows a message", { concurrency: 2 }, () => {
  for (const [name, mistake, expected] of cases) {
    test(name, async (t) => {
      const server = await serve(t, mistake);
      const text = await says(t, server, expected, use(t, server, mistake));
      assert.match(text, faults.includes(name) ? /exit 1$/ : /^Nothing (is wrong|has failed).*exit 0$/s);
    });
  }

  test("a topic without a namespace fails over gRPC, until a backend subscribes", async (t) => {
    const server = await serve(t, {});
    const publish = () => server.command("publish", "jobs", "new");
    await says(t, server, /every publish fails.*no namespace.*exit 1$/s, publish);
    server.command("tail", "jobs");
    await says(t, server, /^Nothing is wrong/, publish);
  });

  test("the first token with a claim ends the note about it", async (t) => {
    const server = await serve(t, { tokens: true, namespace: { presence: { key: "claims.agent" } } });
    await says(t, server, /claim-missing/, use(t, server, withClaims({ sub: "visitor" })));
    use(t, server, withClaims({ sub: "ada", agent: "ada" }));
    use(t, server, withClaims({ sub: "another visitor" }));
    assert.doesNotMatch(await says(t, server, /join +3 /), /claim/);
  });

  test("binary messages for a client of the first serializer", async (t) => {
    const server = await serve(t, {});
    const socket = new WebSocket(`ws://${server.listen}/socket/websocket?vsn=1.0.0`, { headers: { cookie: "session=private" } });
    await once(socket, "open");
    socket.send(JSON.stringify({ topic: "room:1", event: "phx_join", payload: {}, ref: "1" }));
    const body = JSON.stringify({ topic: "room:1", event: "news", binary: "AQID" });
    await says(t, server, /every delivery fails: binary_unfit.*exit 0$/s, () => fetch(`http://${server.api}/v1/publish`, { method: "POST", body }));
  });

  test("a malformed publish without an API key is no fault of the backend", async (t) => {
    const sha256 = createHash("sha256").update("secret").digest("hex");
    const server = await serve(t, { options: { api_keys: [{ name: "app", sha256, scopes: ["admin"] }] } });
    const doctor = { command: (...args) => server.command(...args, "--api-key", "secret") };
    const publish = (headers) => () => fetch(`http://${server.api}/v1/publish`, { method: "POST", body: "?", headers });
    await says(t, doctor, /every publish fails: Unauthenticated.*exit 0$/s, publish({}));
    await says(t, doctor, /every publish fails: InvalidArgument.*exit 1$/s, publish({ authorization: "Bearer secret" }));
  });

  test("a scanner raises no alarm", async (t) => {
    const server = await serve(t, {});
    await says(t, server, /^Nothing is wrong.*No client has connected yet/s, async () => {
      for (const path of ["/.env", "/ws", "/socket/websocket", "/socket/longpoll"]) {
        await fetch(`http://${server.listen}${path}`);
        await fetch(`http://${server.api}${path}`);
        await assert.rejects(fetch(`https://${server.listen}${path}`));
        await once(new WebSocket(`ws://${server.listen}${path}`), "error");
      }
    });
  });
});
