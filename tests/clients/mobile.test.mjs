// Runs the examples of docs/mobile-apps.md and clients/dart: node mobile.test.mjs FOLDER.
// The folder has the programs that .ci/dart has built.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import http from "node:http";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import path from "node:path";
import { json } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import vm from "node:vm";
import { Browser } from "../phoenixjs/lib/browser.mjs";
import { Fleet, host } from "../phoenixjs/lib/fleet.mjs";
import { keyFile, sign } from "../phoenixjs/lib/signed.mjs";
import { eventually } from "../phoenixjs/lib/wait.mjs";
import { Driver } from "./driver.mjs";
import { Network } from "./network.mjs";

const require = createRequire(new URL("../phoenixjs/package.json", import.meta.url));
const file = (name) => fileURLToPath(new URL(`../../${name}`, import.meta.url));
const read = (name) => readFileSync(file(name), "utf8");
const built = path.resolve(process.argv[2]);
const guide = read("docs/mobile-apps.md");
const block = (language, text) => [...guide.matchAll(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, "gs"))].find(([, code]) => code.includes(text))[1];
const until = (what, check) => eventually(what, check, 180_000); // other suites run at the same time

const { onPosition, listPositions } = new Function(`${block("js", "onPosition")}\nreturn { onPosition, listPositions }`)();
const reports = new Map(); // by key, as the guide asks
const delivered = (user) => [...reports.values()].filter((report) => report.user === user).map(({ job }) => job);
const backend = http.createServer(async (request, response) => {
  if (request.method === "GET") return response.setHeader("content-type", "text/html").end("<!doctype html>");
  const call = await json(request);
  if (call.event === "delivered") reports.set(call.key, { user: call.caller.user, job: call.payload.job });
  response.setHeader("content-type", "application/json").end(JSON.stringify(call.event === "position" ? onPosition(call) : { reply: { status: "ok" } }));
});
const tokenOf = (user) => sign(user === "dispatcher" ? { sub: user, topics: ["fleet"] } : { sub: user, topics: [`courier:${user}`], push: [`courier:${user}`, "fleet"] });

let fleet, origin;
before(async () => {
  await once(backend.listen(0, host), "listening");
  origin = `http://${host}:${backend.address().port}`;
  const config = block("yaml", "namespaces").replace("secret.key", keyFile).replaceAll("http://127.0.0.1:8000", origin);
  fleet = new Fleet({ routers: 1, edges: 1, presence: 0, config: `${config}check_origin: [${origin}]\ncompress: true\n` });
  await fleet.start();
});
after(async () => {
  await fleet.stop();
  backend.close().closeAllConnections();
});

async function network(t) {
  const started = await new Network(() => fleet.edges[0].host, () => {}).start();
  t.after(() => started.stop());
  return started;
}

const assign = (user, id) => fleet.publish(`courier:${user}`, "job", { id });

/** native starts tool/guide.dart as a process. Its store is a folder. */
async function native(t) {
  const folder = mkdtempSync(path.join(tmpdir(), "skein-store-"));
  const platform = {
    folder,
    stored: () => readdirSync(folder).filter((name) => !name.endsWith(".tmp")).map((name) => readFileSync(path.join(folder, name))).join(),
    async restart() {
      await platform.driver?.kill();
      platform.driver = await new Driver(`'${file(".ci/tool")}' dart --suppress-analytics run '${built}/guide.dill'`).start();
    },
  };
  t.after(() => platform.driver.kill().then(() => rmSync(folder, { recursive: true })));
  await platform.restart();
  return platform;
}

/** web runs the same program in a tab of Chromium. */
async function web(t) {
  const browser = await new Browser().start();
  t.after(() => browser.stop());
  const page = await browser.page(origin);
  const listeners = new Map();
  page.on("console", (message) => {
    const event = message.type() === "log" ? JSON.parse(message.text()) : {};
    listeners.get(event.client)?.(event);
  });
  const platform = {
    folder: "",
    driver: {
      listen: (client, listener) => listeners.set(client, listener),
      write: (command) => page.evaluate((line) => globalThis.onLine(line), JSON.stringify(command)).catch(() => {}), // the tab may reload
    },
    stored: () => page.evaluate(() => Object.values(sessionStorage).join()),
    async restart() {
      await page.reload();
      await page.addScriptTag({ path: `${built}/guide.js` });
    },
  };
  await platform.restart();
  return platform;
}

/** app creates an app in a program, and plays its backend. */
function app({ driver }, user, url, positions = listPositions) {
  const events = [];
  const tell = (command, fields) => driver.write({ do: command, client: user, ...fields });
  const answers = { token: () => tokenOf(user), load: () => null, positions };
  driver.listen(user, async (event) => {
    events.push(event);
    if (event.request) tell("answer", { request: event.request, value: await answers[event.event]() });
  });
  tell("create", { url });
  return { tell, events, all: (kind) => events.filter(({ event }) => event === kind) };
}

test("the README shows its example as it is", () => {
  assert.ok(read("clients/dart/README.md").includes(`\`\`\`dart\n${read("clients/dart/example/main.dart")}\`\`\``));
});

test("the example of the README sends and receives", async (t) => {
  const open = new Fleet({ routers: 1, edges: 1, presence: 0, config: `namespaces: [{topics: "room:*", join: open, push: relay, history: {size: 10}}]` });
  t.after(() => open.stop());
  await open.start();
  const example = spawn(file(".ci/tool"), ["dart", "--suppress-analytics", "run", file("clients/dart/example/main.dart"), open.edges[0].socket], { stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  example.stdout.on("data", (data) => (output += data));
  await until("the output", () => ["Load the room", "Received: Hello", "Sent"].every((line) => output.includes(line))).finally(() => example.kill());
});

for (const start of [native, web]) {
  test(`Dart, ${start.name}: a courier loses nothing in a tunnel, where the app ends`, async (t) => {
    const [platform, link, id] = [await start(t), await network(t), `van-${start.name}`];
    const work = () => {
      const courier = app(platform, id, `${link.url}/socket`);
      courier.tell("work", { id, store: platform.folder });
      return courier;
    };
    const first = work();
    await until("the first load", () => first.all("load").length > 0);
    await assign(id, 1);
    await until("the first job", () => first.all("job").length > 0);
    const { ref } = link.received.find(({ event }) => event === "job");
    await until("the stored cursor", async () => (await platform.stored()).includes(ref));

    link.disconnect();
    first.tell("deliver", { job: 1 });
    await assign(id, 2);
    await until("the stored report", () => first.all("saved").length > 0);
    await platform.restart();
    link.restore();

    const second = work();
    second.tell("deliver", { job: 2 });
    await until("the missed job and the reply", () => second.all("job").length > 0 && second.all("delivered").length > 0);
    assert.deepEqual([second.all("job").map(({ job }) => job.id), second.all("load"), delivered(id)], [[2], [], [1, 2]]);
  });
}

test("Dart: a new map shows couriers who stand still, and its load does not overwrite a newer position", async (t) => {
  const [platform, link, { socket }] = [await native(t), await network(t), fleet.edges[0]];
  const couriers = new Map(["a", "b", "c"].map((id) => [id, app(platform, id, socket)]));
  const move = (id, lat) => until("the position", () => listPositions().some((known) => known.courier === id && known.lat === lat) || void couriers.get(id).tell("move", { lat, lng: 0 }));
  for (const [id, courier] of couriers) {
    courier.tell("work", { id, store: path.join(platform.folder, id) });
    await move(id, 1);
  }

  const shown = () => Object.fromEntries(map.all("draw").map(({ courier, lat }) => [courier, lat]));
  const map = app(platform, "dispatcher", `${link.url}/socket`, async () => {
    const outdated = listPositions();
    await move("c", 2);
    await until("the live position", () => link.received.some(({ payload }) => payload.lat === 2));
    return outdated.toReversed();
  });
  map.tell("watch");
  await until("all couriers", () => shown().a && shown().b && map.all("draw").some(({ lat }) => lat === 2));
  assert.deepEqual(shown(), { a: 1, b: 1, c: 2 });
});

test("Dart: a courier who has left during an outage disappears from the map", async (t) => {
  const [platform, link] = [await native(t), await network(t)];
  const positions = [{ courier: "stays" }, { courier: "leaves" }];
  const map = app(platform, "dispatcher", `${link.url}/socket`, () => positions);
  const shown = () => map.events.slice(map.events.findLastIndex(({ event }) => event === "clear") + 1).flatMap(({ courier }) => courier ?? []).join();
  map.tell("watch");
  await until("both couriers", () => shown() === "stays,leaves");
  positions.pop();
  link.cut();
  await until("one courier", () => shown() === "stays");
});

test("React Native: the code needs no global of a browser, and reconnects when told", async (t) => {
  const [link, items, listeners] = [await network(t), new Map(), []];
  const jobs = { fetchToken: async () => tokenOf("van-7"), loadAll: t.mock.fn(), save: t.mock.fn(), showError: t.mock.fn() };
  // A new context has only the globals of the language: no crypto, btoa, TextEncoder, document or location.
  // Its timers of more than 0 ms never fire, so only the app's report can reconnect.
  const timers = { setTimeout: (call, ms) => (ms > 0 ? 0 : setTimeout(call)), clearTimeout, setInterval() {}, clearInterval() {} };
  const context = vm.createContext({ WebSocket: require("ws"), AbortController, ...timers, console: { error() {} }, jobs });
  const run = (code) => vm.runInContext(code.replace(/^import .*$/gm, "").replace(/^export /gm, ""), context);
  run("globalThis.window = globalThis.self = globalThis");
  Object.assign(context, run(`(() => { ${read("clients/js/index.js")}\nreturn { SkeinClient } })()`), {
    AsyncStorage: { getItem: async (key) => items.get(key), setItem: async (key, value) => items.set(key, value), removeItem: async (key) => items.delete(key) },
    NetInfo: { addEventListener: (listener) => listeners.push(() => listener({ isConnected: true })) },
    AppState: { addEventListener: (_, listener) => listeners.push(() => listener("active")) },
  });
  run(block("js", "AsyncStorage").replace("wss://example.com", link.url));
  t.after(() => run("client.close()"));
  await until("the first load", () => jobs.loadAll.mock.callCount() > 0);

  for (const [id, report] of listeners.entries()) {
    link.disconnect();
    await until("the end of the connection", () => run("client.state") === "waiting");
    const reply = run(`delivered(${id})`);
    await assign("van-7", id);
    link.restore();
    report();
    await until("the missed job", () => jobs.save.mock.callCount() > id);
    await reply;
  }
  assert.deepEqual([jobs.save.mock.calls.map((call) => call.arguments[0].id), delivered("van-7"), jobs.loadAll.mock.callCount()], [[0, 1], [0, 1], 1]);
});
