// Uses examples/workspace in Chromium. It needs PostgreSQL, so tests/workspace runs it in make check.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { send } from "../../../clients/js/index.js";
import { Browser, checkScreens, checkTabOrder } from "../lib/browser.mjs";
import { Client, newest } from "../lib/client.mjs";
import { addresses, binaries, Fleet, run } from "../lib/fleet.mjs";
import { Proxy } from "../lib/proxy.mjs";
import { startRedis } from "../lib/redis.mjs";
import { eventually } from "../lib/wait.mjs";

const cwd = path.join(import.meta.dirname, "../../../examples/workspace");
const execute = promisify(execFile);
const browser = new Browser();
before(() => browser.start());
after(() => browser.stop());

/** Workspace is the example with its own addresses. */
class Workspace {
  folder = mkdtempSync(path.join(tmpdir(), "workspace-"));
  children = [];

  async prepare() {
    const [web, handler] = await addresses(2);
    this.url = `http://${web}`;
    this.config = readFileSync(path.join(cwd, "skein.yaml"), "utf8").replaceAll("127.0.0.1:8080", web).replaceAll("127.0.0.1:50051", handler);
    this.env = { ...process.env, SKEIN_BIN: binaries, SKEIN_DATABASE: undefined, WORKSPACE_URL: this.url, WORKSPACE_HANDLER: handler };
  }

  spawn(program, ...args) {
    const child = spawn(program, args, { cwd, env: this.env, stdio: ["ignore", "inherit", "inherit"] });
    const exited = once(child, "exit");
    child.stop = (signal) => (child.kill(signal), exited);
    this.children.push(child);
    return child;
  }

  /** enter returns a page. Its list received has the broadcasts that arrived on its sockets, before the page merges them. */
  async enter(name) {
    await eventually("the server responds", async () => (await responds(this.url)) || pause(200), 180_000); // it is built first
    const page = Object.assign(await browser.page(this.url), { received: [], loads: 0, sockets: 0 });
    page.on("request", (request) => request.url().endsWith("/messages") && page.loads++);
    page.on("websocket", (socket) => {
      page.sockets++;
      socket.on("framereceived", ({ payload: frame }) => {
        const [, , topic, event, payload] = JSON.parse(frame);
        if (event === "message") page.received.push({ topic, ...payload });
      });
    });
    const loaded = page.waitForResponse("**/messages");
    await page.fill("#name", name);
    await page.press("#name", "Enter");
    await loaded;
    await shows(page, "#status", "Live");
    return Object.assign(page, { user: name });
  }

  async stop() {
    await browser.closeTabs();
    await Promise.all(this.children.map((child) => child.stop()));
    rmSync(this.folder, { recursive: true });
    assert.deepEqual(browser.complaints.splice(0).filter((text) => /^(exception|dialog)/.test(text)), []);
  }
}

const responds = (url) => fetch(url).then(() => true, () => false);
const shows = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const texts = (page, selector) => page.locator(selector).allTextContents();

async function submit(page, button, text) {
  await page.fill("#chat input", text);
  await page.click(`#chat button:text("${button}")`);
}

describe("the workspace, started by its command", () => {
  const workspace = new Workspace();
  let command, edge, ada, grace;

  before(async () => {
    await workspace.prepare();
    const [listen, http, grpc, presence] = await addresses(4);
    const config = path.join(workspace.folder, "skein.yaml");
    writeFileSync(config, workspace.config);
    edge = listen;
    Object.assign(workspace.env, { WORKSPACE_SOCKET: `ws://${listen}/socket`, SKEIN_ROUTER: grpc });
    command = workspace.spawn("./run", "--config", config, "--listen", listen, "--http", http, "--grpc", grpc, "--presence-grpc", presence);
    ada = await workspace.enter("Ada");
    grace = await workspace.enter("Grace");
  });
  after(() => workspace.stop());

  test("a message reaches the chat and the feed as text", async () => {
    await submit(ada, "Send", "Is the <b>launch</b> still on Friday?");
    await shows(grace, "#chat p", "<b>launch</b>");
    await submit(grace, "Send", "Yes, the last review is today.");
    await shows(ada, "#feed p", "the last review");
    assert.deepEqual(await texts(ada, "#feed p"), ["Grace wrote “Yes, the last review is today.”", "Ada wrote “Is the <b>launch</b> still on Friday?”"]);
  });

  test("a cursor ends at its last position, and disappears with its user", async () => {
    const ken = await workspace.enter("Ken");
    for (const [page, part] of [[ken, 0.8], [grace, 0.5]]) {
      const { x, y, width, height } = await page.locator("#board").boundingBox();
      await page.mouse.move(x + 10, y + 10);
      await page.mouse.move(x + width * part, y + height * 0.15, { steps: 10 });
      const cursor = ada.locator(".cursor", { hasText: page.user });
      await eventually("the cursor arrives", async () => Math.abs(parseFloat(await cursor.evaluate(({ style }) => style.left)) - 100 * part) < 1);
    }
    await ken.close();
    await eventually("only Grace has a cursor", async () => String(await texts(ada, ".cursor")) === "Grace");
  });

  test("a reloaded page has the chat and the feed", async () => {
    await ada.reload();
    for (const page of [ada, grace]) for (const part of ["#chat p", "#feed p"]) await shows(page, part, "the last review");
    assert.deepEqual(await texts(ada, "#chat p, #feed p"), await texts(grace, "#chat p, #feed p"));
  });

  test("the server stores a repeated push once, and rejects invalid ones", async (t) => {
    const client = new Client(newest, `ws://${edge}/socket`, { params: { name: "Bob" } });
    t.after(() => client.socket.disconnect());
    const { channel } = await client.join("chat");
    for (const text of ["Once is enough.", "Once is enough.", "Goodbye."]) await send(channel, "say", { text }, { key: text });
    for (const [event, payload, reason] of [
      ["say", { text: " " }, /text must/], ["say", { text: 1 }, /text must/], ["say", { text: "x".repeat(1001) }, /text must/],
      ["say", new Uint8Array(3), /text must/], ["say", { text: "a\0" }, /cannot store/], ["message", { text: "a" }, /event must/],
    ]) await assert.rejects(send(channel, event, payload), { reason });
    await shows(ada, "#feed p", "Goodbye.");
    assert.equal(await ada.locator("#feed p", { hasText: "Once is enough." }).count(), 1);
  });

  test("the chat says that its load fails", async () => {
    await grace.route("**/messages", (route) => route.fulfill({ status: 503 }));
    await grace.reload();
    await shows(grace, "#chat h2", "status 503");
    await grace.unroute("**/messages");
    await shows(grace, "#chat p", "Goodbye.");
    assert.deepEqual(await texts(grace, "#chat h2"), ["Chat "]);
  });

  test("the page fits all screens, and works with a keyboard", async () => {
    await grace.hover("#board article");
    await checkScreens(ada, "workspace");
    await checkTabOrder(ada);
  });

  test("Ctrl-C stops everything", async () => {
    assert.deepEqual(await command.stop("SIGINT"), [0, null]);
    assert.deepEqual([await responds(workspace.url), await responds(`http://${edge}`)], [false, false]);
  });
});

test("each message and entry once, while every process restarts and an edge is killed", async (t) => {
  const workspace = new Workspace();
  await workspace.prepare();
  const redis = await startRedis(); // histories in memory end if a router stalls
  const fleet = new Fleet({ routers: 2, config: `${workspace.config}history_store: ${redis.url}\n`, edge: ["--drain-spread", "200ms"] });
  let edge;
  const proxy = await new Proxy(() => [edge.host], { webSockets: true }).start();
  t.after(() => workspace.stop().finally(async () => {
    await Promise.all([proxy.stop(), ...[...fleet.edges, ...fleet.presence, ...fleet.routers].map((each) => each.stop("SIGKILL"))]);
    redis.kill();
  }));
  [edge] = (await fleet.start()).edges;
  const database = `postgres:///postgres?user=postgres&host=${workspace.folder}`;
  const sql = (text) => execute("psql", ["--no-psqlrc", "--set=ON_ERROR_STOP=1", "--command", text, database]);
  Object.assign(workspace.env, { SKEIN_DATABASE: database, SKEIN_ROUTER: fleet.routers.map(({ grpc }) => grpc).join(), WORKSPACE_SOCKET: proxy.socket });
  const postgres = workspace.spawn("./postgres", workspace.folder);
  await execute("npm", ["run", "build"], { cwd });
  await eventually("PostgreSQL responds", () => sql("SELECT").catch(() => pause(200)));
  await sql((await run("skein", ["outbox", "schema"])) + readFileSync(path.join(cwd, "schema.sql"), "utf8"));
  const outbox = workspace.spawn(path.join(binaries, "skein"), "outbox");
  const server = workspace.spawn("node", "dist/server.js");

  const pages = [await workspace.enter("Ada"), await workspace.enter("Grace")];
  const [ada] = pages;
  const [sent, entries] = [[], []];
  const write = async () => {
    const [page, text] = [pages[sent.length % pages.length], `number ${sent.length}.`];
    sent.push(text);
    entries.push(`${page.user} wrote “${text}”`);
    await submit(page, "Send", text);
  };
  /** during makes a change while messages flow. */
  const during = async (change) => {
    let done = false;
    const changed = change().finally(() => (done = true));
    const flow = async () => {
      // The feed of a page keeps 100 entries.
      for (let count = 0; count < 4 && !done; count++) await Promise.all([write(), pause(200)]);
    };
    await Promise.all([flow(), changed]);
    await write();
    for (const page of pages) await Promise.all(["#chat p", "#feed p"].map((part) => shows(page, part, sent.at(-1))));
  };

  for (const [program, signal, member] of [[server, "SIGKILL", fleet.presence[0]], [outbox, "SIGKILL", fleet.routers[0]], [postgres, "SIGINT", fleet.routers[1]]]) {
    await during(() => Promise.all([program.stop(signal).then(() => workspace.spawn(...program.spawnargs)), member.restart()]));
  }
  edge = fleet.edges[1];
  await during(() => fleet.edges[0].restart());
  await during(async () => {
    await edge.stop("SIGKILL");
    for (const page of pages) {
      await shows(page, "#status", "Connecting");
      for (const part of ["#chat h2", "#feed h2"]) await shows(page, part, "not connected");
    }
    await pause(1000); // for messages that no page can receive now
    await edge.start();
  });

  const late = await workspace.enter("Ken"); // has only the history, like a page after a reload

  for (const page of [...pages, late]) {
    await page.locator("#feed p").nth(entries.length - 1).waitFor({ state: "attached" });
    assert.deepEqual((await texts(page, "#feed p")).sort(), entries.toSorted());
    assert.deepEqual(await texts(page, "#feed p"), await texts(ada, "#feed p"));
    const stored = (await (await fetch(`${workspace.url}/messages`)).json()).toReversed();
    assert.deepEqual(await texts(page, "#chat li p"), stored.map(({ text }) => text));
    if (page === late) continue;
    for (const [j, { user }] of pages.entries()) {
      assert.deepEqual(page.received.filter(({ author }) => author === user).map(({ text }) => text), sent.filter((_, n) => n % pages.length === j));
    }
    assert.ok(page.sockets >= 3, `only ${page.sockets} sockets`);
    assert.equal(page.loads, 1, "the page resumes without loading the chat again");
  }

  await sql("ALTER TABLE messages ADD CHECK (text <> 'refused')");
  await submit(ada, "Send", "refused");
  await shows(ada, "#chat output", "cannot store");
  t.diagnostic(`${sent.length} messages`);
});
