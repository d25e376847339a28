// SkeinClient in Chromium with real edges: the recipes for React and Vue as they are printed, on
// the client's own WebSocket and on the oldest and newest phoenix.js.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import { createRequire } from "node:module";
import { json } from "node:stream/consumers";
import { after, before, describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { Network } from "../../clients/network.mjs";
import { blocks } from "../lib/blocks.mjs";
import { Browser } from "../lib/browser.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const file = (name) => fileURLToPath(new URL(name, import.meta.url));
const read = (name) => readFileSync(file(name), "utf8");
const browser = new Browser();
const logins = new Map(); // of each room: its user, the number of requests for a token, its messages, and whether loads fail
let bundle;

const site = http.createServer(async (request, response) => {
  const [, kind, name] = request.url.split("/");
  const respond = (type, body, status = 200) => response.writeHead(status, { "content-type": type }).end(body);
  const login = logins.get(name);
  if (kind === "page.js") return respond("text/javascript", bundle);
  if (kind === "client.js") return respond("text/javascript", read("../../../clients/js/index.js"));
  if (kind === "worker.js") return respond("text/javascript", sharedWorker);
  if (kind === "phoenix") return respond("text/javascript", read(`../node_modules/${name}/priv/static/phoenix.mjs`));
  if (kind === "skein") return respond("application/json", JSON.stringify(name === "push" ? store(await json(request)) : {}));
  if (kind === "token") return respond("application/json", JSON.stringify({ n: login.requests++, token: login.user && sign({ sub: login.user }) }));
  if (kind !== "rooms") return respond("text/html", `<!doctype html><main></main>${kind === "app" ? '<script type="module" src="/page.js"></script>' : ""}`);
  response.setHeader("cache-control", "max-age=3600"); // a page must not rely on the headers of its backend
  respond("application/json", JSON.stringify([...login.texts].map(messageOf)), login.failing ? 500 : 200);
}).listen(0, "127.0.0.1");
await once(site, "listening");
const origin = `http://127.0.0.1:${site.address().port}`;

const messageOf = (text) => ({ id: text, text });

function store({ caller, payload: { text } }) {
  logins.get(caller.topic.replace("room:", "")).texts.add(text);
  return { broadcasts: [{ event: { name: "message", payload: messageOf(text) } }] };
}

const fleet = new Fleet({
  routers: 1, edges: 1, http: true, config: `
api_keys: []
check_origin: false
connect: token
token_secrets: [${keyFile}]
mounts: [{path: /socket}, {path: /open, connect: open}]
${blocks("docs/react.md", "yaml")[0].replace("http://127.0.0.1:8000", origin)}
  - {topics: "room:1", join: open, push: relay, history: {size: 100}}
`,
});

const sharedWorker = `
  import { SkeinClient } from "/client.js";
  const client = new SkeinClient(self.name);
  client.connect();
  self.onconnect = ({ ports: [port] }) => {
    const room = client.join("room:1", { onLoad: () => port.postMessage("joined") });
    room.on("message", ({ text }) => port.postMessage(text));
    port.onmessage = ({ data: text }) => room.send("message", { text });
  };`;

before(async () => {
  const { build } = await import(createRequire(file("../../../web/package.json")).resolve("rolldown"));
  const define = { "process.env.NODE_ENV": '"development"' }; // for the strict mode of React
  const { output } = await build({ input: file("frameworks-page.mjs"), write: false, transform: { define }, resolve: { modules: [file("../node_modules")] } });
  bundle = output[0].code;
  await Promise.all([fleet.start(), browser.start({ ignoreDefaultArgs: ["--disable-back-forward-cache"] })]);
});
after(async () => {
  await browser.stop();
  await fleet.stop();
  site.close().closeAllConnections();
  assert.deepEqual(browser.complaints.filter((text) => text.startsWith("exception")), []);
});

async function api(route, body) {
  assert.equal((await fetch(`http://${fleet.routers[0].http}/v1/${route}`, { method: "POST", body: JSON.stringify(body) })).status, 200);
}

async function open(t, path) {
  const network = await new Network(() => fleet.edges[0].host, () => {}).start();
  const page = await browser.page(origin + path);
  t.after(() => page.context().close().finally(() => network.stop()));
  return { network, page };
}

const apps = ["react", "vue"].flatMap((framework) => [null, "phoenix-1.7.0", "phoenix"].map((phoenix) => ({ framework, phoenix })));
apps.push({ framework: "react", phoenix: "phoenix-1.7.0", polls: true }, { framework: "vue", phoenix: "phoenix", polls: true });

describe("screens, the back button, a logout and the next user", { concurrency: 2 }, () => {
  for (const [n, app] of apps.entries()) {
    test(JSON.stringify(app), async (t) => {
      const [id, ada] = [`app${n}`, `ada${n}`];
      const login = logins.set(id, { user: ada, requests: 0, texts: new Set("0") }).get(id);
      const { network, page } = await open(t, "/app");
      const [recipe] = read(`../../../docs/${app.framework}.md`).match(/^function useRoom.*?^}/ms);
      const show = (...keys) => page.evaluate((keys) => window.show(keys), keys);
      const say = (text) => page.evaluate((text) => void window.say(text).catch(({ reason }) => (window.reason = reason)), text);
      const publish = (text) => login.texts.add(text) && api("publish", { topic: `room:${id}`, event: "message", payload: messageOf(text) });
      const texts = () => page.evaluate(() => Array.from(document.querySelectorAll("p"), (p) => p.textContent).join("|")).catch(() => null);
      const shows = (...screens) => eventually(`the page shows ${screens}`, async () => (await texts()) === screens.join("|"));

      await page.evaluate((options) => window.start(options), { ...app, recipe, id, url: `${network.url}/socket` });
      await show("left", "right");
      await shows(`${ada}: 0`, `${ada}: 0`);
      await say("a");
      await shows(`${ada}: 0,a`, `${ada}: 0,a`);

      network.disconnect();
      await say("b");
      await show();
      await shows();
      await show("again");
      network.restore();
      await shows(`${ada}: 0,a,b`);

      network.disconnect();
      await say("c");
      await page.goto(`${origin}/other`);
      await publish("d");
      network.restore();
      await page.evaluate(() => history.back());
      await shows(`${ada}: 0,a,b,c,d`);

      network.disconnect();
      await shows(`${ada}: 0,a,b,c,d (not connected)`);
      login.texts.delete("a");
      login.failing = true;
      for (let i = 0; i <= 100; i++) await publish("d"); // more than the history
      network.restore();
      await shows(`${ada}: 0,a,b,c,d (/rooms/${id}/messages: status 500)`);
      login.failing = false;
      await shows(`${ada}: 0,b,c,d`);

      [login.user, login.requests] = [null, 0];
      await api("disconnect", { user: ada });
      await eventually("the page keeps asking for a token", () => login.requests > 1);
      await say("of-ada");
      await publish("for-ada");
      login.texts.delete("for-ada"); // Bob may not load it
      login.user = "bob";
      await page.evaluate(() => dispatchEvent(new Event("online")));
      await eventually("the join of Bob", async () => (await texts()).includes("bob"));
      await say("e");
      await eventually("only the message of Bob", async () => (await texts()).endsWith(": 0,b,c,d,e"));
      assert.equal(await page.evaluate(() => window.reason), "user changed");
    });
  }
});

test("tabs share one socket through a SharedWorker, which outlives the first of them", async (t) => {
  const { network, page } = await open(t, "/");
  const tabs = [page, await page.context().newPage()];
  await tabs[1].goto(origin);
  const sees = (tab, ...texts) => tab.waitForFunction((texts) => String(window.seen) === texts, String(texts));
  for (const tab of tabs) {
    await tab.evaluate((name) => {
      Object.assign(window, { seen: [], port: new SharedWorker("/worker.js", { type: "module", name }).port });
      window.port.onmessage = ({ data }) => window.seen.push(data);
    }, `${network.url}/open`);
    await sees(tab, "joined");
  }
  await tabs[1].evaluate(() => window.port.postMessage("sent"));
  for (const tab of tabs) await sees(tab, "joined", "sent");
  await page.close();
  network.disconnect();
  await fleet.publish("room:1", "message", { text: "missed" });
  network.restore();
  await sees(tabs[1], "joined", "sent", "missed");
});

test("a socket with a fallback returns to WebSocket after a time without a network", async (t) => {
  const { network, page } = await open(t, "/");
  await page.evaluate(async (url) => {
    const [{ Socket }, { SkeinClient, backoff }] = await Promise.all([import("/phoenix/phoenix"), import("/client.js")]);
    window.socket = new Socket(url, { ...backoff, longPollFallbackMs: 60_000 });
    window.client = new SkeinClient(window.socket);
    window.client.connect();
  }, `${network.url}/open`);
  await page.waitForFunction(() => window.socket.primaryPassedHealthCheck);
  network.disconnect();
  await page.waitForFunction(() => window.socket.transport !== WebSocket && window.client.state === "waiting" && !window.client.disconnect());
  network.restore();
  await page.evaluate(() => window.client.connect());
  await page.waitForFunction(() => window.client.state === "open");
  assert.ok(await page.evaluate(() => window.socket.conn instanceof WebSocket));
});

test("the first example of the README runs as it is printed, and its channel carries bytes", async (t) => {
  const { network, page } = await open(t, "/");
  const [, code] = read("../../../clients/js/README.md").match(/^import { SkeinClient }.*?\n(.*?)```/ms);
  await page.evaluate(`(async () => {
    const { SkeinClient } = await import("/client.js");
    const [getToken, userId] = [() => "${sign({ sub: "ada" })}", "ada"];
    const [loadMessages, show] = [() => (window.seen = ["loaded"]), ({ text }) => seen.push(text)];
    ${code.replace(/wss?:\/\/[^"]*/, `${network.url}/open`)}
    const direct = new SkeinClient("ws://${fleet.edges[0].host}/open");
    direct.connect();
    const bytes = direct.join("room:1");
    bytes.on("größe", (buffer) => (window.bytes = [...new Uint8Array(buffer)]));
    while (seen.length < 2) await new Promise(requestAnimationFrame);
    await client.close();
    await bytes.send("größe", Uint8Array.of(0, 255));
  })()`);
  await page.waitForFunction(() => window.bytes);
  assert.deepEqual(await page.evaluate(() => [window.seen, window.bytes]), [["loaded", "Hello"], [0, 255]]);
});
