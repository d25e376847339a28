// The examples of the manual for each client of server-sent events, directly and behind the supplied
// load balancers. SKEIN_REAL_TIMES=1 keeps the heartbeats of 15 s and the timeouts of 45 s.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import http from "node:http";
import path from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { EventSource } from "eventsource";
import { Forwarder, haproxy, nginx } from "../lib/balancers.mjs";
import { Browser } from "../lib/browser.mjs";
import { Fleet, host, run } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const real = Boolean(process.env.SKEIN_REAL_TIMES);
const silence = real ? 45 : 10;
const read = (file) => readFileSync(new URL(file, import.meta.url), "utf8");
const example = (page, text) => Array.from(read(`../../../docs/${page}`).matchAll(/```js\n(.*?)```/gs), ([, code]) => code).find((code) => code.includes(text))
  .replace(/^import .*/m, "").replace(/"\/socket\/sse.*?"/, "url");
const listeners = example("server-sent-events.md", "new EventSource(").match(/^source\.addEventListener.*/gm).join("\n");
const recipe = (name) => example("server-sent-events.md", `from "${name}"`).replace(/^const source.*/ms, (source) => source + listeners);
const microsoft = 'const { fetchEventSource } = await import("/fetch-event-source/fetch");';
const inPage = {
  "EventSource": example("server-sent-events.md", "new EventSource(").replace("(url)", "(`${url}&token=${await getToken()}`)"),
  "follow": '(await import("/client")).follow(url, getToken, { entry: ({ payload }) => show(payload), "skein:gap": reload })',
  "event-source-polyfill": recipe("event-source-polyfill"),
  "fetch-event-source": microsoft + recipe("@microsoft/fetch-event-source"),
};
const AsyncFunction = (async () => {}).constructor;

// The backend has the join handler, which counts the joins of each client, and the page with its scripts.
const [joins, refusals] = [new Map(), new Map()];
let full = false;
const backend = http.createServer(async (request, response) => {
  const send = (type, body) => response.setHeader("content-type", type).end(body);
  if (request.url === "/client") return send("text/javascript", read("../../../clients/js/index.js"));
  if (/^\/fetch-event-source\/\w+$/.test(request.url)) return send("text/javascript", read(`../node_modules/@microsoft/fetch-event-source/lib/esm/${path.basename(request.url)}.js`));
  if (request.method === "GET") return send("text/html", `<script>${read("../node_modules/event-source-polyfill/src/eventsource.js")}</script>`);
  const { params } = JSON.parse(Buffer.concat(await request.toArray()));
  if (request.url !== "/join") return send("application/json", "{}");
  const counts = full ? refusals : joins;
  counts.set(params.name, (counts.get(params.name) ?? 0) + 1);
  send("application/json", JSON.stringify(full ? { rejection: { reason: "overloaded" } } : {}));
}).listen(0, host);
await once(backend, "listening");
const site = `http://${host}:${backend.address().port}`;

const fleet = new Fleet({
  routers: 1, presence: 0, edges: 4, http: true, edge: ["--drain-delay", "0s", ...(real ? [] : ["--idle-timeout", "3s"])],
  config: `{sse: true, connect: token, token_secrets: [${keyFile}], check_origin: "off", api_keys: [],
    namespaces: [{topics: "feed:*", join: handler, push: deny, handler: "${site}", timeout: 30s,
      history: {size: 10000, ttl: 1h}}]}`,
});
const [browser, forwarder] = [new Browser(), new Forwarder()];
const [ways, clients, sources] = [{}, [], []];
const getToken = () => sign({ sub: "ada" });

before(async () => {
  const folder = scratch("tls");
  await Promise.all([fleet.start(), browser.start(), forwarder.start(), run("skein", ["keys", "certs", "proxy", "--dir", folder, "--san", host])]);
  const pem = path.join(folder, "proxy.pem");
  writeFileSync(pem, ["crt", "key"].map((kind) => readFileSync(path.join(folder, `proxy.${kind}`))).join(""));
  forwarder.target = fleet.edges[0].host;
  ways.directly = { url: `http://${forwarder.host}` };
  ways.HAProxy = await haproxy({ target: forwarder.host, pem, silence });
  ways.nginx = await nginx({ target: forwarder.host, pem, silence });
});
after(async () => {
  sources.forEach((source) => source.close());
  await browser.stop();
  await Promise.all([...Object.values(ways).map((way) => way.stop?.()), ...fleet.edges.map((edge) => edge.stop("SIGKILL"))]);
  await fleet.stop();
  backend.close();
});

let sent = 0;
async function publish() {
  const payload = { n: ++sent, text: "é".repeat(sent % 2 ? 1 : 5000) }; // streams share large events
  const response = await fetch(`http://${fleet.routers[0].http}/v1/publish`, { method: "POST", body: JSON.stringify({ topic: "feed:1", event: "entry", payload }) });
  assert.equal(response.status, 200, await response.text());
}

/** until waits for a condition of each client, and names those that lack it. */
async function until(what, check, all = clients) {
  const late = () => all.filter((client) => !check(client)).map(({ name }) => name);
  await eventually(what, () => late().length === 0).catch((error) => assert.fail(`${error.message}: ${late().join(", ")}`));
}

/** everybodyReceives publishes, and checks that the clients have all messages once and in order, and no gap. */
async function everybodyReceives(all = clients) {
  await publish();
  await publish();
  await until("all messages", ({ received }) => received.includes(sent), all);
  for (const { name, received } of all) assert.deepEqual(received, Array.from({ length: sent }, (_, i) => i + 1), name);
}

function addClient(kind, way) {
  const client = { kind, way, name: `${kind} ${way}`, received: [] };
  clients.push(client);
  return [`${ways[way].url}/socket/sse?topic=feed:1&name=${encodeURIComponent(client.name)}`, clients.length - 1];
}

let page;
const runInPage = (code, [url, index]) => page.evaluate(`(async (url, show, reload, showConnected = () => {}) => { ${code} })("${url}", ({ n }) => report(${index}, n), () => report(${index}, "gap"))`);

test("every client joins", async () => {
  page = await browser.page(site, { ignoreHTTPSErrors: true });
  await page.exposeFunction("getToken", getToken);
  await page.exposeFunction("report", (index, what) => clients[index]?.received.push(what));
  for (const way of Object.keys(ways)) {
    for (const [kind, code] of Object.entries(inPage)) await runInPage(code, addClient(kind, way));
    const [url, index] = addClient("eventsource", way);
    const { received } = clients[index];
    const start = new AsyncFunction("EventSource", "url", "getToken", "show", "reload", `${recipe("eventsource")}; return source`);
    sources.push(await start(EventSource, url, getToken, ({ n }) => received.push(n), () => received.push("gap")));
  }
  await until("the joins", ({ name }) => joins.has(name));
  await everybodyReceives();
});

test("idle streams stay open", async () => {
  const before = new Map(joins);
  await sleep(1000 * (silence + 4)); // above the timeouts, and a reconnect
  await everybodyReceives();
  assert.deepEqual(joins, before);
});

test("a drain loses nothing, although the handler has no room at first", async () => {
  full = true;
  forwarder.target = fleet.edges[1].host;
  await fleet.edges[0].stop();
  await publish();
  await until("a refusal", ({ name }) => refusals.has(name));
  full = false;
  await everybodyReceives();
});

test("a crash loses nothing, although no edge is available at first", async () => {
  for (const way of Object.keys(ways)) { // without onclose, this library needs a broken response
    const [url, index] = addClient("fetch-event-source without onclose", way);
    const { name, received } = clients[index];
    received.push(...clients[0].received);
    await runInPage(inPage["fetch-event-source"].replace("onclose()", "unused()"), [url, index]);
    await eventually("its join", () => joins.has(name));
  }
  await everybodyReceives();
  forwarder.target = fleet.edges[2].host;
  await fleet.edges[1].stop("SIGKILL");
  await everybodyReceives();
  clients.length -= Object.keys(ways).length; // the short stream of a load balancer ends these

  forwarder.target = null;
  await fleet.edges[2].stop("SIGKILL");
  await publish();
  await sleep(3000); // each client tries at least once
  await fleet.edges[0].start();
  forwarder.target = fleet.edges[0].host;
  await everybodyReceives();
});

test("a lost edge is noticed", async () => {
  forwarder.target = fleet.edges[3].host;
  process.kill(fleet.edges[0].pid, "SIGSTOP");
  const watches = ({ kind }) => real && ["follow", "event-source-polyfill"].includes(kind); // clients/js tests follow in virtual time
  await everybodyReceives(clients.filter((client) => client.way !== "directly" || watches(client)));
  await fleet.edges[0].stop("SIGKILL");
  await everybodyReceives();
});

for (const way of ["HAProxy", "nginx"]) {
  test(`with the TLS line of ${way}, a browser can have more than six streams, and a WebSocket`, async () => {
    await page.evaluate(async (url) => {
      const token = await globalThis.getToken();
      globalThis.opened = 0;
      for (let i = 0; i < 8; i++) new globalThis.EventSource(`${url}/socket/sse?topic=feed:2&name=tab&token=${token}`).addEventListener("skein:joined", () => globalThis.opened++, { once: true });
    }, ways[way].secure);
    await page.waitForFunction(() => globalThis.opened === 8);
    const reply = await page.evaluate(async (url) => {
      const socket = new WebSocket(`${url.replace("https", "wss")}/socket/websocket?vsn=2.0.0&token=${await globalThis.getToken()}`);
      socket.onopen = () => socket.send('[null,"1","phoenix","heartbeat",{}]');
      return new Promise((resolve) => (socket.onmessage = socket.onclose = ({ data }) => resolve(data)));
    }, ways[way].secure);
    assert.match(reply, /phx_reply/);
  });
}
