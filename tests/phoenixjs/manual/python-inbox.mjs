// Uses examples/python-inbox in Chromium. It needs Flask, so tests/inbox runs it in make check.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { randomBytes, randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { Browser, checkScreens, checkTabOrder } from "../lib/browser.mjs";
import { addresses, binaries, Fleet, host } from "../lib/fleet.mjs";
import { Proxy } from "../lib/proxy.mjs";
import { eventually } from "../lib/wait.mjs";
import { acceptKey, apiKey } from "./api-key.mjs";

const cwd = path.join(import.meta.dirname, "../../../examples/python-inbox");

/** Inbox is the example with its own addresses, database and browser. */
class Inbox {
  folder = mkdtempSync(path.join(tmpdir(), "inbox-"));
  browser = new Browser();
  children = [];

  async prepare() {
    const [address] = await addresses(1);
    this.url = `http://${address}`;
    this.config = readFileSync(path.join(cwd, "skein.yaml"), "utf8").replaceAll("127.0.0.1:8000", address);
    this.env = { ...process.env, SKEIN_BIN: binaries, FLASK_RUN_HOST: host, FLASK_RUN_PORT: address.split(":")[1], INBOX_DATABASE: path.join(this.folder, "inbox.db") };
    await this.browser.start();
  }

  spawn(program, ...args) {
    const child = spawn(program, args, { cwd, env: this.env, stdio: ["ignore", "inherit", "inherit"] });
    const exited = once(child, "exit");
    child.stop = (signal) => (child.kill(signal), exited);
    this.children.push(child);
    return child;
  }

  /** transaction runs a line of Python in a transaction of the app, and returns its output. */
  transaction(line) {
    const code = `from inbox import db, outbox, tickets\nwith db.transaction() as db: ${line}`;
    return execFileSync("./python", ["-c", code], { cwd, env: this.env, encoding: "utf8", stdio: "pipe" });
  }

  /** logIn returns a page. Its list replies has the replies that arrived on a socket, and loads counts requests for them. */
  async logIn(name, hash = "") {
    await eventually("the app responds", () => responds(this.url));
    const page = Object.assign(await this.browser.page(`${this.url}/${hash}`), { replies: [], loads: 0, sockets: 0 });
    page.on("request", (request) => request.method() === "GET" && request.url().endsWith("/messages") && page.loads++);
    page.on("websocket", (socket) => {
      page.sockets++;
      socket.on("framereceived", ({ payload }) => {
        const [, , , event, message] = JSON.parse(payload);
        if (event === "message" && message.author) page.replies.push(message.text);
      });
    });
    await page.click(`#login [value=${name}]`);
    await shows(page, "#connection", "Live");
    return page;
  }

  async stop() {
    await this.browser.stop();
    await Promise.all(this.children.map((child) => child.stop()));
    rmSync(this.folder, { recursive: true });
    assert.deepEqual(this.browser.complaints.filter((text) => /^(exception|dialog)/.test(text)), []);
  }
}

const responds = (url) => fetch(url).then(() => true, () => false);
const shows = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const texts = (page, selector) => page.locator(selector).allTextContents();

async function submit(page, form, text) {
  await page.fill(`${form} input`, text);
  await page.press(`${form} input`, "Enter");
}

/** attempt joins a topic with the cookie of a page, and pushes an event. It returns "ok" or the reason. */
const attempt = (page, topic, event) => page.evaluate(async ([topic, event]) => {
  const client = new (await import("@skein-mesh/client")).SkeinClient(document.body.dataset.socket, { onError() {} });
  client.connect();
  const channel = client.join(topic);
  await new Promise((resolve) => channel.onChange(() => (channel.state === "joined" || channel.error) && resolve()));
  const last = channel.error?.reason ?? await channel.send(event, { status: "busy" }).then(() => "ok", ({ reason }) => reason);
  await client.close();
  return last;
}, [topic, event]);

describe("the inbox, started by its command", () => {
  const inbox = new Inbox();
  let run, edge, ada, grace, bob;
  async function post(page, data) {
    const url = `${inbox.url}/api/tickets/1/messages?user=${await page.textContent("#me")}`;
    return (await page.request.post(url, { data })).status();
  }

  before(async () => {
    await inbox.prepare();
    const [listen, http, grpc, presence] = await addresses(4);
    const config = path.join(inbox.folder, "skein.yaml");
    writeFileSync(config, inbox.config);
    Object.assign(inbox.env, { INBOX_SOCKET: `ws://${listen}/socket`, SKEIN_URLS: `http://${http}` });
    run = inbox.spawn("./run", "--config", config, "--listen", listen, "--http", http, "--grpc", grpc, "--presence-grpc", presence, "--events-grace", "2s");
    edge = `http://${listen}`;
    ada = await inbox.logIn("Ada");
    grace = await inbox.logIn("Grace");
  });
  after(() => inbox.stop());

  test("an agent sees a new ticket, typing and replies", async () => {
    await submit(ada, "#create", "My invoice has the wrong address");
    await grace.click("#tickets a");
    await eventually("Grace sees that Ada types", async () => {
      await ada.fill("#reply input", randomUUID());
      return (await grace.textContent("#typing")) === "Ada is typing…";
    });
    await submit(ada, "#reply", "We moved in May, but the invoice shows <b>Zürich</b>.");
    await shows(grace, ".reply", "<b>Zürich</b>");
    await submit(grace, "#reply", "Sorry about that! I will send you a corrected one today.");
    await shows(ada, ".reply", "a corrected one");
  });

  test("customers see the status of agents, and are not in the list", async () => {
    await shows(ada, "#team", "Grace available");
    assert.equal(await attempt(ada, "team", "skein:presence"), "not in the presence list");
    await grace.check("#busy");
    await shows(ada, "#team", "Grace busy");
    assert.deepEqual(await texts(ada, "#team p"), ["Grace busy"]);
  });

  test("tickets are private, and only the app sends messages", async () => {
    bob = await inbox.logIn("Bob", "#1");
    await shows(bob, "#error", "not your ticket");
    await submit(bob, "#create", "How do I export my data?");
    await shows(bob, "#tickets", "export");
    assert.deepEqual(await texts(bob, "#tickets b"), ["How do I export my data?"]);
    assert.equal((await bob.request.get(`${inbox.url}/api/tickets/1/messages`)).status(), 403);
    assert.equal(await post(bob, { text: "hello", key: "k" }), 403);
    assert.equal(await attempt(bob, "inbox:Ada"), "not allowed for this user");
    assert.equal(await attempt(ada, "ticket:1", "message"), "event not allowed");
  });

  test("the app rejects invalid replies and signatures", async () => {
    for (const data of [[], { text: "no key" }, { text: " ", key: "k" }, { text: 1, key: "k" }, { text: "x".repeat(2001), key: "k" }]) {
      assert.equal(await post(ada, data), 400);
    }
    for (const headers of [{}, { "webhook-id": "1", "webhook-timestamp": String(Math.floor(Date.now() / 1000)), "webhook-signature": "v1,AAAA" }]) {
      const response = await ada.request.post(`${inbox.url}/skein/events`, { headers, data: { events: [] } });
      assert.deepEqual(await response.json(), { error: "The signature is invalid." });
    }
  });

  test("the outbox publishes only committed replies, once, also after an invalid row", async () => {
    const earlier = grace.replies.length;
    assert.throws(() => inbox.transaction(`tickets.add_message(db, 1, "Ada", "rolled back", "r"); 1 / 0`), /ZeroDivisionError/);
    inbox.transaction(`outbox.publish(db, "", "message", {})`);
    for (const text of ["Thank you!", "Thank you!", "I have to go now."]) assert.equal(await post(ada, { text, key: text }), 200);
    await shows(grace, ".reply", "I have to go");
    assert.deepEqual(grace.replies.slice(earlier), ["Thank you!", "I have to go now."]);
    assert.match(inbox.transaction(`print(db.execute("SELECT error FROM outbox").fetchall())`), /INVALID_ARGUMENT/);
  });

  test("a ticket says that its load fails, and no request comes from a cache", async () => {
    const tab = await inbox.logIn("Ken");
    await tab.addInitScript(() => {
      const { fetch } = window;
      window.cacheModes = new Set();
      window.fetch = (url, options) => window.cacheModes.add(options.cache) && fetch(url, options);
    });
    await tab.route("**/messages", (route) => route.fulfill({ status: 500 }));
    await tab.reload();
    await tab.click("#tickets a[href='#1']");
    await shows(tab, "#replies-status", "status 500");
    await tab.unroute("**/messages");
    await shows(tab, ".reply", "I have to go");
    assert.deepEqual(await texts(tab, "#replies-status, .reply p"), await texts(grace, "#replies-status, .reply p"));
    assert.deepEqual(await tab.evaluate(() => [...window.cacheModes]), ["no-store"]);
    await tab.context().close();
  });

  test("a logout ends the other tabs of the session, and the agent gets a notice", async () => {
    const tab = await ada.context().newPage();
    await tab.goto(inbox.url);
    await tab.click("#logout");
    await ada.waitForSelector("#login");
    await shows(grace, ".notice", "Ada went offline");
  });

  test("a login ends the sockets of the session that it replaces", async () => {
    const tab = await inbox.logIn("Ada");
    await tab.evaluate(() => fetch("/api/session/Ken", { method: "PUT" }).then(({ ok }) => ok));
    await shows(tab, "#me", "Ken");
    await tab.context().close();
  });

  test("an old tab neither writes nor logs out as the user who has logged in since", async () => {
    const [tab, ken] = [await inbox.logIn("Ada", "#1"), await inbox.logIn("Ken", "#1")];
    await tab.context().addCookies(await ken.context().cookies()); // the tab's socket does not learn of this login

    for (const act of [
      () => submit(tab, "#create", "A private matter"),
      () => submit(tab, "#reply", "A private matter"),
      () => tab.click("#logout"),
    ]) {
      const response = tab.waitForResponse((each) => each.request().method() !== "GET");
      await act();
      assert.equal((await response).status(), 409);
    }
    await shows(tab, "#error", "does not belong to the user who is logged in");
    assert.equal(await tab.inputValue("#reply input"), "A private matter");
    for (const page of [tab, ken]) await page.context().close();
  });

  test("the page fits all screens, and works with a keyboard", async () => {
    await checkScreens(ada, "inbox-login");
    await checkScreens(bob, "inbox-customer");
    await checkScreens(grace, "inbox");
    await checkTabOrder(grace);
  });

  test("Ctrl-C stops everything", async () => {
    assert.deepEqual(await run.stop("SIGINT"), [0, null]);
    assert.deepEqual([await responds(inbox.url), await responds(edge)], [false, false]);
  });
});

test("no lost reply and no false notice while all processes restart and an edge is killed", async (t) => {
  const inbox = new Inbox();
  await inbox.prepare();
  const secret = `whsec_${randomBytes(32).toString("base64")}`;
  const config = `${inbox.config}handler_secret: ${secret}\n${acceptKey("publish", "disconnect")}`;
  const fleet = new Fleet({ routers: 2, http: true, config });
  let edge;
  const proxy = await new Proxy(() => [edge.host], { webSockets: true }).start();
  t.after(() => inbox.stop().finally(() => Promise.all([proxy.stop(), fleet.stop()])));
  [edge] = (await fleet.start()).edges;
  Object.assign(inbox.env, { SKEIN_HANDLER_SECRET: secret, INBOX_SOCKET: proxy.socket, SKEIN_URLS: fleet.routers.map(({ http }) => `http://${http}`).join() });
  inbox.env.SKEIN_API_KEY = apiKey;
  await once(inbox.spawn("./python", "-m", "inbox.db"), "exit");
  const programs = [inbox.spawn("./python", "-m", "flask", "--app", "inbox.app", "run"), inbox.spawn("./python", "-m", "inbox.outbox")];

  const ada = await inbox.logIn("Ada");
  await submit(ada, "#create", "Restarts");
  await shows(ada, "#subject", "Restarts");
  const [grace, ken] = [await inbox.logIn("Grace", "#1"), await inbox.logIn("Ken", "#1")];
  const pages = [ada, grace, ken];
  await grace.check("#busy");
  await eventually("all have joined", () => pages.every((page) => page.loads > 0));

  const sent = [];
  const write = async () => {
    const [page, text] = [pages[sent.length % pages.length], `reply ${sent.length}.`];
    await submit(page, "#reply", text);
    await eventually("the app has the reply", async () => (await page.inputValue("#reply input")) === "");
    sent.push(text);
  };
  const whileRepliesFlow = async (change) => {
    let done = false;
    const flow = async () => {
      while (!done) await Promise.all([write(), pause(150)]);
      await write();
    };
    await Promise.all([flow(), change().finally(() => (done = true))]);
    for (const page of pages) await shows(page, ".reply", sent.at(-1));
  };

  for (const member of [...fleet.routers, ...fleet.presence]) await whileRepliesFlow(() => member.restart());
  for (const program of programs) await whileRepliesFlow(() => program.stop("SIGKILL").then(() => inbox.spawn(...program.spawnargs)));
  for (const previous of fleet.edges) {
    edge = fleet.edges.find((other) => other !== previous);
    await whileRepliesFlow(() => previous.restart());
  }
  await whileRepliesFlow(async () => {
    await edge.stop("SIGKILL");
    const count = sent.length;
    await eventually("a reply is written while no page has a socket", () => sent.length > count);
    edge = fleet.edges[1];
  });

  // A false notice would be due before this true one.
  await ken.close();
  for (const page of [ada, grace]) {
    await shows(page, ".notice", "Ken went offline");
    assert.deepEqual(await texts(page, ".notice p"), ["Ken went offline"]);
    assert.deepEqual(await texts(page, ".reply p"), sent);
    assert.ok(page.sockets >= 4, `only ${page.sockets} sockets`);
    assert.equal(page.loads, 1, "the page resumes without loading the ticket again");
    assert.deepEqual(page.replies, sent);
    await eventually("the status survives", async () => (await page.textContent("#team")) === "Grace busy");
  }

  inbox.transaction(`db.execute("DELETE FROM messages WHERE text = 'reply 0.'")`);
  await Promise.all(fleet.routers.map((router) => router.restart("SIGKILL")));
  await ada.locator(".reply", { hasText: "reply 0." }).waitFor({ state: "detached" });
  assert.deepEqual(await texts(ada, ".reply p"), sent.slice(1), "a load after a gap replaces the list");
  t.diagnostic(`${sent.length} replies`);
});
