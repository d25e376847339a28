// Tabs that share a store. engines.mjs runs these tests in each browser engine. SKEIN_SEED and SKEIN_STEPS change the
// random runs, and SKEIN_CLIENT names another file of the client.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { generator } from "../../clients/generator.mjs";
import { Network } from "../../clients/network.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { storeKinds, storesScript } from "./store-page.mjs";
import { eventually } from "../lib/wait.mjs";

const client = process.env.SKEIN_CLIENT ?? new URL("../../../clients/js/index.js", import.meta.url);
const seed = Number(process.env.SKEIN_SEED ?? 1);
const steps = Number(process.env.SKEIN_STEPS ?? 25);
const users = ["ada", "bob", ""];

/** TabsApp serves an empty page, and plays the backend. The device has the session of user. */
export class TabsApp {
  user = "ada";
  /** pushes has the author, the topic and the id of each push that has arrived. */
  pushes = [];
  #server = createServer((request, response) => this.#respond(request, response));

  async start() {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    this.url = `http://127.0.0.1:${this.#server.address().port}`;
    const namespaces = [
      { topics: "room:*", join: "open", push: "handler", handler: this.url, history: { size: 1000 } },
    ];
    const config = { connect: "handler", connect_handler: this.url, check_origin: [this.url], namespaces };
    this.fleet = new Fleet({ routers: 1, edges: 1, presence: 0, config: JSON.stringify(config) });
    await this.fleet.start();
    this.network = await new Network(() => this.fleet.edges[0].host, () => {}).start();
  }

  async #respond(request, response) {
    const reply = (type, body) => response.writeHead(200, { "content-type": type }).end(body);
    if (request.url === "/client.js") return reply("text/javascript", readFileSync(client));
    if (request.method === "GET") return reply("text/html", `<script>${storesScript}</script>`);
    const { caller, payload } = await json(request);
    if (request.url === "/connect") return reply("application/json", JSON.stringify({ user: this.user }));
    if (request.url !== "/push") return reply("application/json", "{}");
    this.pushes.push({ user: caller.user ?? "", topic: caller.topic, id: payload.id });
    reply("application/json", JSON.stringify({ reply: { status: "ok" } }));
  }

  async stop() {
    this.network?.stop();
    await this.fleet?.stop();
    this.#server.close().closeAllConnections();
  }
}

/** start runs in a page. Its function say also runs in each tab that hears of a message in a BroadcastChannel. */
async function start({ socket, kind, prefix, user, name }) {
  const { SkeinClient } = await import("/client.js");
  const store = await window.stores[kind](prefix);
  const client = new SkeinClient(socket, { expectedUser: user, store, prefix, onError() {} });
  const rooms = new Map();
  const messages = [];
  client.connect();
  const open = (topic) => void (rooms.has(topic) || rooms.set(topic, client.join(topic)));
  const say = (topic) => {
    open(topic);
    const id = `${name}.${messages.length}`;
    const { stored, cancel } = rooms.get(topic).enqueue("say", { id });
    const message = { id, user, topic, stored: false, cancel };
    messages.push(message);
    return stored.then(() => (message.stored = true), () => {});
  };
  const tabs = new BroadcastChannel(prefix);
  tabs.onmessage = ({ data: { topic, time } }) => {
    for (let n = 0; n < 5; n++) setTimeout(say, time + 5 * n - Date.now(), topic);
  };
  const sayEverywhere = (topic) => {
    const data = { topic, time: Date.now() + 100 };
    tabs.postMessage(data);
    tabs.onmessage({ data });
    return new Promise((resolve) => setTimeout(resolve, 200));
  };
  const report = () => messages.map((message) => ({ ...message, cancel: null }));
  window.page = { client, store, messages, open, say, sayEverywhere, report };
}

/** Run is one sequence of random steps. */
class Run {
  tabs = [];
  messages = [];
  log = [];
  #pages = 0;

  constructor(app, browser, kind) {
    Object.assign(this, { app, browser, kind, random: generator(seed + storeKinds.indexOf(kind)) });
    this.prefix = `${browser.engine} ${kind}`;
    this.topics = [1, 2].map((n) => `room:${this.prefix}:${n}`);
  }

  pick(list) {
    return list[this.random(list.length)];
  }

  async load(tab) {
    const { app, kind, prefix } = this;
    await tab.visit(app.url);
    await tab.run(start, { socket: `${app.network.url}/socket`, kind, prefix, user: app.user, name: ++this.#pages });
    return tab;
  }

  /** end notes the messages of a page that is about to end. */
  async end(tab) {
    this.messages.push(...(await tab.run(() => window.page.report())));
  }

  steps = {
    send: (tab, topic) => tab.run((topic) => void window.page.say(topic), topic),
    "send in all tabs": (tab, topic) => tab.run((topic) => window.page.sayEverywhere(topic), topic),
    cancel: (tab) => tab.run((n) => {
      const message = window.page.messages.at(-1 - n);
      if (message) Object.assign(message, { cancelled: true }).cancel();
    }, this.random(3)),
    navigate: async (tab, topic) => {
      await tab.run((topic) => void window.page.say(topic), topic);
      await this.end(tab);
      await this.load(tab);
    },
    close: async (tab) => {
      await this.end(tab);
      await tab.close();
      this.tabs[this.tabs.indexOf(tab)] = await this.load(await this.browser.tab());
    },
    network: async () => {
      const { network } = this.app;
      if (!network.offline || this.random(2) === 0) return network.disconnect();
      network.restore();
      for (const tab of this.tabs) await tab.run(() => window.page.client.networkAvailable());
    },
    login: async (tab) => {
      this.app.user = this.pick(users);
      this.app.network.cut();
      await this.end(tab);
      await this.load(tab);
    },
  };

  async play() {
    const { app, tabs } = this;
    app.user = "ada";
    app.network.disconnect();
    while (tabs.length < 3) tabs.push(await this.load(await this.browser.tab()));
    const names = [...Object.keys(this.steps), "send in all tabs", "send in all tabs"];
    for (let step = 0; step < steps; step++) {
      this.log.push(this.pick(names));
      await this.steps[this.log.at(-1)](this.pick(tabs), this.pick(this.topics));
    }
    app.network.disconnect();
    for (const tab of tabs) await this.end(tab);
    for (const tab of tabs.splice(1)) await tab.close();
    await this.sendTheRest(tabs[0]);
    await tabs[0].close();
  }

  /**
   * sendTheRest opens a page for each user, and keeps it open until that user's messages have arrived. The last message
   * of a topic does not prove that, because it waits only 500 ms for the listing of the store.
   */
  async sendTheRest(tab) {
    const { app, topics } = this;
    for (app.user of users) {
      app.network.restore();
      await this.load(tab);
      await tab.run((topics) => Promise.all(topics.map((topic) => {
        return window.page.client.join(topic).send("say", { id: "last" });
      })), topics);

      const due = this.messages.filter(({ user, stored, cancelled }) => user === app.user && stored && !cancelled);
      const arrived = ({ id, topic }) => app.pushes.some((push) => push.id === id && push.topic === topic);
      await eventually("the stored messages", () => due.every(arrived)).catch(() => {}); // check names the lost ones
    }
  }

  /**
   * arrive brings the network back, and waits until a new page without a screen has sent these messages. Those that
   * only a listing finds can come late on a slow machine, so with restoreFirst, a screen gets all of them offline.
   */
  async arrive(tab, topic, ids, { restoreFirst = false } = {}) {
    if (!restoreFirst) this.app.network.restore();
    await this.load(tab);
    if (restoreFirst) {
      await tab.run((topic) => {
        window.restored = 0;
        window.page.client.join(topic, { onRestore: () => window.restored++ });
      }, topic);
      await eventually("the restored messages", () => tab.run((count) => window.restored >= count, ids.length));
      this.app.network.restore();
      await tab.run(() => window.page.client.networkAvailable());
    }
    const arrived = () => [...new Set(this.app.pushes.filter((push) => push.topic === topic).map(({ id }) => id))];
    await eventually(`the messages ${ids}`, () => arrived().length >= ids.length).catch(() => {});
    assert.deepEqual(arrived(), ids);
  }

  check() {
    const pushes = this.app.pushes.filter(({ topic, id }) => this.topics.includes(topic) && id !== "last");
    const due = this.messages.filter(({ stored, cancelled }) => stored && !cancelled);
    const arrival = (message) => pushes.findIndex(({ id }) => id === message.id);
    const pageOf = ({ id, topic }) => `${id.split(".")[0]} ${topic}`;
    const overtakes = (message, n) => due.slice(0, n).some((earlier) => {
      return pageOf(earlier) === pageOf(message) && arrival(earlier) > arrival(message);
    });
    const isForeign = (message) => pushes.some(({ id, user }) => id === message.id && user !== message.user);
    const ids = (messages) => messages.map(({ id }) => id);
    const found = {
      lost: ids(due.filter((message) => arrival(message) < 0)),
      swapped: ids(due.filter((message, n) => arrival(message) >= 0 && overtakes(message, n))),
      foreign: ids(this.messages.filter(isForeign)),
    };
    const summary = `seed ${seed}, ${due.length} messages: ${JSON.stringify(found)} after ${this.log.join(", ")}`;
    assert.deepEqual(found, { lost: [], swapped: [], foreign: [] }, summary);
    assert.ok(due.length > 0, summary);
    return due.length;
  }
}

/** hang runs in a page, and keeps the lock of an index, as a tab does that the browser has frozen during a write. */
const hang = (prefix) => new Promise((held) => {
  navigator.locks.request(`skein ${prefix}:@ada:runs`, () => new Promise(() => held())).catch(() => {});
});

/** indexesLatest runs in a page, and reports whether the index has the entries that an earlier page has left for it. */
async function indexesLatest(prefix) {
  const read = async (name) => JSON.parse((await window.page.store.getItem(`${prefix}:@ada:${name}`)) ?? "[]");
  const [latest, index] = [await read("run"), new Map(await read("runs"))];
  return latest.every(([run]) => index.has(run));
}

/** Each way runs in a page, sends a message, and navigates. */
const clicks = {
  "navigates at once": (topic) => void setTimeout(() => (window.page.say(topic), location.assign("/next"))),
  "awaits stored": (topic) => void window.page.say(topic).then(() => location.assign("/next")),
};

export function testSharedStore(app, browser) {
  for (const kind of storeKinds) {
    test(`tabs that share ${kind} lose no stored message`, async (t) => {
      const run = new Run(app, browser, kind);
      await run.play();
      t.diagnostic(`${run.check()} stored messages have arrived`);
    });

    for (const [way, click] of Object.entries(clicks)) {
      // The README's only exception: without keys, a later write can strand a message that the index still lacks.
      const mayStrand = kind === "IndexedDB without keys" && way === "navigates at once";
      const condition = mayStrand ? ", if the next click follows its entry in the index" : "";
      test(`a click that sends and ${way} loses no message with ${kind}${condition}`, async () => {
        const run = new Run(app, browser, kind);
        const topic = `room:${run.prefix}:${way}`;
        app.user = "ada";
        app.network.disconnect();
        const tab = await browser.tab();
        for (let n = 0; n < 3; n++) {
          await run.load(tab);
          await tab.run((topic) => window.page.open(topic), topic);
          if (mayStrand) await eventually("the previous click in the index", () => tab.run(indexesLatest, run.prefix));
          await tab.run(click, topic);
          await eventually("the next page", () => tab.run(() => location.pathname === "/next").catch(() => false));
        }
        await run.arrive(tab, topic, ["1.0", "2.0", "3.0"], { restoreFirst: way === "navigates at once" });
        await tab.close();
      });
    }
  }

  test("without keys, a tab that hangs stops neither a page that is being left nor one that stays", async () => {
    const run = new Run(app, browser, "IndexedDB without keys");
    const topic = `room:${browser.engine}:hung`;
    app.user = "ada";
    app.network.disconnect();
    const [hung, tab] = [await run.load(await browser.tab()), await run.load(await browser.tab())];
    await hung.run(hang, run.prefix);
    await tab.run((topic) => void window.page.say(topic), topic);
    await tab.run(() => window.page.store.getItem("any")); // its transaction follows that of the message
    await run.load(tab);
    await tab.run((topic) => window.page.say(topic), topic);
    await run.arrive(tab, topic, ["2.0", "3.0"]);
    for (const each of [hung, tab]) await each.close();
  });
}
