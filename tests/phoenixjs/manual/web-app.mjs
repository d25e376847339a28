// Uses the finished app of the tutorial in Chromium, and at last with the settings for production. Each test continues
// with what the earlier ones have left.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import {
  app, blocks, browser, createProject, lists, notice, read, ready, reloadingFlask, say, secrets, serve, sh, shows,
  start, stopAll, stops,
} from "./tutorial-reader.mjs";
import { tutorial } from "./tutorial.mjs";
import { eventually } from "../lib/wait.mjs";

/** @typedef {import("playwright-core").Page} Page */

const flask = reloadingFlask.replace(" --reload", ""); // these tests decide when the app restarts
const { rules, python: backend, script } = tutorial(read);
const briefTokens = backend.replace("ttl=600", "ttl=5"); // they expire during the tests
/** @type {Page} */
let ada;
/** @type {Page} */
let bob;

test("users log in, see each other and chat", async () => {
  createProject();
  sh(secrets);
  writeFileSync("skein.yaml", rules);
  writeFileSync("app.py", briefTokens);
  writeFileSync("static/chat.js", `${script}window.client = client`);
  await start(flask, app);
  await start(serve, ready);
  ada = await browser.page(`${app}/login/ada`);
  bob = await browser.page(`${app}/login/bob`);
  await shows(ada, "output", "Bob");
  await say(ada, " ");
  await shows(ada, "strong", "invalid message");
  sh("flask notify ada");
  await say(ada, "one");
  await lists(ada, notice, "ada: one");
  await lists(bob, "ada: one");
});

test("topics and handlers are private", async () => {
  const eve = await browser.page(`${app}/login/eve`);
  await shows(eve, "em", "not your room");
  const reasons = await eve.evaluate(() => Promise.all(["user:ada", "team:blue", "other"].map((topic) => {
    const channel = window.client.join(topic);
    return new Promise((resolve) => channel.onChange(() => channel.error && resolve(channel.error.reason)));
  })));
  assert.deepEqual(reasons, ["not allowed for this user", "not allowed for this user", "unmatched topic"]);
  assert.equal((await eve.request.get(`${app}/messages/room:1`)).status(), 403);
  const data = { caller: { user: "ada", topic: "room:1" } };
  const headers = { "webhook-timestamp": (Date.now() / 1000).toFixed(), "webhook-signature": "v1,AAAA" };
  assert.equal((await eve.request.post(`${app}/skein/join`, { data, headers })).status(), 400);
  assert.equal((await eve.request.delete(`${app}/messages/room:1/2?version=1`)).status(), 403);
  assert.equal((await bob.request.delete(`${app}/messages/room:1/2?version=1`)).status(), 409); // it is Ada's
  for (const path of ["token", "messages/user:eve"]) {
    assert.equal((await eve.request.get(`${app}/${path}`)).headers()["cache-control"], "no-store");
  }
  await eve.close();
});

test("a member notices nothing of a renewal, even if the app is down at that moment", async () => {
  const [socket] = await Promise.all([bob.waitForEvent("websocket"), bob.reload()]);
  const renewal = () => socket.waitForEvent("framesent", ({ payload }) => payload.includes('"skein:token"'));
  await renewal();
  const frames = [];
  for (const event of ["framesent", "framereceived"]) socket.on(event, ({ payload }) => frames.push(payload));
  const failure = bob.waitForEvent("requestfailed", (request) => request.url().includes("/token"));
  await stops.get(flask)();
  await failure;
  await Promise.all([renewal(), start(flask, app)]);
  await renewal();
  assert.deepEqual(frames.filter((frame) => /phx_(error|close|join)|presence_/.test(frame)), []);
  assert.ok(!socket.isClosed());
});

test("a removal without a disconnect ends the access with the token", async () => {
  const sql = (text) => sh(`python3 -c 'import app, sys; app.query(sys.argv[1])' "${text}"`);
  const [ban, unban] = ["INSERT INTO bans VALUES ('room:1', 'bob')", "DELETE FROM bans"];
  sql(ban);
  await shows(bob, "em", "not your room");

  // Tokens that never list the room stand for a membership that begins and ends between two renewals.
  await stops.get(flask)();
  writeFileSync("app.py", `${briefTokens}\nsorted = lambda rooms: []`);
  await start(flask, app);
  sql(unban);
  await bob.reload();
  await lists(bob, "ada: one");
  sql(ban);
  await shows(bob, "em", "not your room");

  sql(unban);
  await stops.get(flask)();
  writeFileSync("app.py", briefTokens);
  await start(flask, app);
  await Promise.all([ada.reload(), bob.reload()]);
});

test("a retry is stored once, and a page that was offline gets it from the history", async () => {
  await lists(bob, "ada: one");
  await bob.route("**/messages/*", (route) => route.abort());
  await bob.evaluate(() => window.client.disconnect());
  const send = () => ada.evaluate(() => window.client.join("room:1").send("message", { text: "two" }, { key: "k" }));
  assert.deepEqual([await send(), await send()], [{ id: 3 }, { id: 3 }]);
  await bob.evaluate(() => window.client.connect());
  await lists(bob, "ada: one", "ada: two");
  await bob.unrouteAll();
});

test("a restart loses no message", async () => {
  await stops.get(serve)();
  await shows(ada, "em", "not connected");
  await say(ada, "three");
  assert.throws(() => sh("flask notify bob"), /ConnectError/); // only a load can bring this notice
  await start(serve, ready);
  await lists(bob, notice, "ada: one", "ada: two", "ada: three");
  await bob.locator("em:empty").waitFor({ state: "attached" });
});

test("a message waits while the database fails, and the page says so", async () => {
  sh("mv chat.db away.db");
  await say(ada, "four");
  await shows(ada, "strong", "unavailable");
  sh("mv away.db chat.db");
  await shows(bob, "li", "ada: four");
  await ada.locator("strong:empty").waitFor({ state: "attached" });
});

test("a retried push undoes neither an edit nor a deletion", async () => {
  const retry = () => ada.evaluate(() => window.client.join("room:1").send("message", { text: "two" }, { key: "k" }));
  await ada.request.put(`${app}/messages/room:1/3?version=1`, { data: "edited" });
  assert.deepEqual(await retry(), { id: 3 }); // the restart has made Skein forget the key
  await lists(bob, notice, "ada: one", "ada: edited", "ada: three", "ada: four");
  await ada.request.delete(`${app}/messages/room:1/3?version=2`);
  await retry();
  await say(ada, "five");
  await lists(bob, notice, "ada: one", "ada: three", "ada: four", "ada: five");
  await bob.reload();
  await lists(bob, notice, "ada: one", "ada: three", "ada: four", "ada: five");
});

test("a publish that no page can receive is logged", () => {
  const code = 'import app; app.skein.publish("rooms:1", "message", {})';
  assert.match(sh(`python3 -c '${code}' 2>&1`), /publish: .*rooms:1/);
});

test("an unexpired token of an ended login opens no socket, and other devices continue", async () => {
  await stops.get(flask)();
  writeFileSync("app.py", backend);
  await start(flask, app);
  const phone = await browser.page(`${app}/login/ada`);
  const { token } = await (await phone.request.get(`${app}/token`)).json();
  await phone.request.post(`${app}/logout`);
  await shows(phone, "em", "logged out");
  const refusals = await phone.evaluate(async (token) => {
    const { SkeinClient } = await import("/skein.js");
    return Promise.all([{ getToken: () => token }, {}].map((options) => new Promise((resolve) => {
      const client = new SkeinClient("ws://127.0.0.1:4000/socket", options);
      client.onState(() => client.refusal && resolve(client.refusal));
      client.connect();
    })));
  }, token);
  assert.deepEqual(refusals, ["logged out", "logged out"]);
  await phone.close();
  await say(ada, "six");
  await shows(bob, "li", "ada: six");
});

test("a logout whose disconnect fails still stops the tab from sending", async () => {
  const phone = await browser.page(`${app}/login/ada`);
  await shows(phone, "li", "ada: six");
  await stops.get(flask)();
  writeFileSync("app.py", backend.replace("/v1/disconnect", "/v1/missing"));
  await start(flask, app);
  assert.equal((await phone.request.post(`${app}/logout`)).status(), 200);
  await say(phone, "late");
  await shows(phone, "strong", "not your room");
  await phone.close();
  writeFileSync("app.py", backend);
});

test("a removed user leaves the room", async () => {
  sh("flask remove bob");
  await shows(bob, "em", "not your room");
});

// tests/debian installs the files and runs the service.
test("the production settings work behind TLS, with API keys", async () => {
  await stopAll();
  sh(`rm chat.db token.key handler.secret\n${secrets}`);
  const printed = sh(blocks("one-server", "sh")[0]);
  const [appKey] = printed.match(/skein_\S+/);
  const operatorKey = "the-key-that-the-package-creates";
  writeFileSync("admin.key", `${operatorKey}\n`);
  const settings = blocks("one-server", "yaml")[0].replace(/[0-9a-f]{64}/, printed.match(/[0-9a-f]{64}/)[0])
    .replaceAll("/etc/skein", process.cwd()).replaceAll("app.example", "localhost");
  writeFileSync("skein.yaml", rules.replace(/^(token_secrets|handler_secret_file):.*\n/gm, "") + settings);
  writeFileSync("app.py", backend);
  sh("skein keys certs localhost --dir .");
  writeFileSync("nginx.conf", `daemon off; pid pid; events {} http { access_log off; server {
    listen 127.0.0.1:443 ssl; ssl_certificate localhost.crt; ssl_certificate_key localhost.key;
    location / { proxy_pass ${app}; } ${blocks("one-server", "nginx")[0]} } }`);
  process.env.SKEIN_CONFIG = "skein.yaml";
  await start(`env SKEIN_API_KEY=${appKey} ${flask}`, app);
  await start('nginx -e stderr -p "$PWD" -c nginx.conf', "http://127.0.0.1:443");
  const pid = await start("skein serve", ready);
  sh(`skein serve check; MAINPID=${pid} skein serve reload`); // as systemctl reload does, without an API key
  delete process.env.SKEIN_CONFIG;

  ada = await browser.page("https://localhost/login/ada", { ignoreHTTPSErrors: true });
  await say(ada, "live");
  await lists(ada, "ada: live");
  sh(`SKEIN_API_KEY=${appKey} flask notify ada`);
  await lists(ada, notice, "ada: live");
  const doctor = () => sh(`SKEIN_API_KEY=${operatorKey} skein doctor || true`);
  await eventually("doctor finds nothing", () => doctor().includes("Nothing is wrong"));
  const dashboard = await browser.page("http://127.0.0.1:6002");
  await dashboard.fill("input[type=password]", operatorKey);
  await dashboard.press("input[type=password]", "Enter");
  await shows(dashboard, "body", "serve-edge");
  await dashboard.close();
  assert.throws(() => sh("flask notify ada"), /SkeinError: .*API key/);
});

test("a logout ends the connection", async () => {
  assert.equal(await ada.evaluate(async () => (await fetch("/logout", { method: "POST" })).status), 200);
  await shows(ada, "em", "logged out");
  assert.deepEqual(browser.complaints.filter((text) => text.startsWith("exception")), []);
});
