// The app of docs/your-web-app.md and docs/edits-and-logouts.md. Other apps replace some of its members.

import { readFileSync } from "node:fs";
import { tutorial } from "../manual/tutorial.mjs";
import { users } from "./actions.mjs";
import { probe, worker } from "./probe.mjs";

/**
 * @import { Tab, View } from "./tab.mjs"
 * @import { World } from "./world.mjs"
 * @typedef {(world: World, tab: Tab, choice: number) => Promise<void>} Write choice is random, from 0 to below 1
 */

const otherClient = process.env.SKEIN_CLIENT;
const imports = 'import * as phoenix from "./phoenix.js"\nimport { backoff } from "./skein.js"\n';

/** These routes stand for a look into the database, a background job and a terminal. */
const routes = `
ROOMS["room:1"].append("cy")

@app.post("/judge/rows")
def judge_rows():
    return [row for row in query("SELECT * FROM messages ORDER BY id") if not row.get("deleted")]

@app.post("/judge/job")
def judge_job():
    for topic, author, text in request.json:
        skein.publish(topic, "message", store(topic, author, text, text))
    return {}

@app.post("/judge/crash")
def judge_crash():
    store(*request.json)
    os._exit(1)

@app.post("/judge/command")
def judge_command():
    return {"status": app.test_cli_runner().invoke(args=request.json).exit_code}
`;

/** @type {(route: string) => {method: string, url: string, headers: object}} */
const requestOf = (route) => ({
  method: "POST", url: `/judge/${route}`, headers: { "content-type": "application/json" },
});

export class Guide {
  /** the members that write, as often as they are to be chosen */
  writes = ["send", "send", "notify", "edit", "edit", "delete"];
  /** the members that make a change whose message is lost or late */
  surprises = ["crash"];
  loadsWhileHidden = true;
  loadsWithoutConnection = false;
  /** @type {Record<string, string>} */
  files = {};
  /** @type {Map<string, string>} of each user's phone, which edits and deletes, and never logs out */
  #cookies = new Map();
  /** @type {string[][]} A later message does not repair a list, so writeToAll publishes these at last. */
  #unpublished = [];

  /** @type {(file: string) => string} */
  read(file) {
    return readFileSync(new URL(`../../../${file}`, import.meta.url), "utf8");
  }

  /** @type {(language: string, page: string) => string[]} */
  blocks(language, page) {
    const all = [...this.read(`docs/${page}.md`).matchAll(/^```(\w+)\n(.*?)^```/gms)];
    return all.filter((match) => match[1] === language).map((match) => match[2]);
  }

  /** @type {(world: World) => Promise<{rules: string, python: string, flags: string[]}>} */
  async prepare() {
    const [, html] = /index.html <<'EOF'\n(.*?)^EOF/ms.exec(this.read("docs/getting-started.md"));
    const { rules, python, script } = tutorial((file) => this.read(file));
    this.files = {
      // Painting only costs time.
      "/index.html": `${html}<script>(${probe})()</script><img src="/image"><style>body { display: none }</style>`,
      "/worker.js": `(${worker})()`,
      "/other.html": "<!doctype html><title>Another page</title>",
      "/chat.js": imports + script.replace("127.0.0.1:4000", '" + location.host + "')
        .replace(/(?<=new SkeinClient\()[^,]+/, "applyTransport($&, phoenix, backoff)")
        .replace("client.connect()", "applyRefresh(client)\n$&"),
      "/skein.js": otherClient ? readFileSync(otherClient, "utf8") : this.read("clients/js/index.js"),
      "/phoenix.js": readFileSync(new URL(import.meta.resolve("phoenix")), "utf8"),
    };
    return { rules, python: python + routes, flags: [] };
  }

  /** @type {(user: string) => string[]} */
  loads(user) {
    return [`/messages/user:${user}`, "/messages/room:1"];
  }

  /** @type {() => View} runs in the page */
  view = () => ({
    lines: [...document.querySelectorAll("ul li")].map((item) => item.textContent),
    isComplete: document.querySelector("em").textContent === "",
  });

  /** @type {(world: World, user: string) => Promise<string[] | null>} what a user's page must show, if it is known */
  async rows(world, user) {
    const rows = await this.call(world, "rows");
    if (!rows) return null;
    const own = [`user:${user}`, "room:1"].flatMap((topic) => rows.filter((row) => row.topic === topic));
    return own.map((row) => `${row.author}: ${row.text}`);
  }

  /** @type {(name: string, ...rest: Parameters<Write>) => unknown} runs one of the writes or surprises */
  step(name, world, tab, choice) {
    return this[name](world, tab, choice);
  }

  /** @type {Write} */
  async send(world, { name, user, device, page }) {
    if (!user) return;
    const text = world.ledger.text({ inRoom: true, sender: { user, device } });
    world.note(`${name} sends ${text}`);
    await page.run((value) => {
      const { form } = Object.assign(document.querySelector("input"), { value });
      if (form.onsubmit) form.requestSubmit(); // otherwise the script has not run yet
    }, text);
  }

  /** @type {Write} */
  async notify(world, tab, choice) {
    const [user, text] = [users[Math.floor(choice * users.length)], world.ledger.text()];
    world.note(`${user} is notified of ${text}`);
    world.writes.push(this.call(world, "job", [[`user:${user}`, "app", text]]));
  }

  /** @type {Write} */
  edit(world, tab, choice) {
    return this.#change(world, "PUT", choice);
  }

  /** @type {Write} */
  delete(world, tab, choice) {
    return this.#change(world, "DELETE", choice);
  }

  /** @type {Write} */
  async crash(world) {
    const text = world.ledger.text({ inRoom: true });
    this.#unpublished.push(["room:1", "app", text]);
    await this.crashIn(world, "crash", ["room:1", "app", text, text]);
  }

  /** @type {(world: World, route: string, input: unknown) => Promise<void>} calls a route that ends the process */
  async crashIn(world, route, input) {
    if (!world.backend.isAppUp) return;
    world.unannounced("the app crashes between a commit and its publish");
    await world.backend.crashApp(requestOf(route), JSON.stringify(input));
    await world.backend.startApp();
  }

  /** @type {(world: World) => Promise<void>} writes to every topic */
  async writeToAll(world) {
    const { ledger } = world;
    const notices = users.map((user) => [`user:${user}`, "app", ledger.text()]);
    const messages = users.map((user) => ["room:1", user, ledger.text({ inRoom: true })]);
    const all = [...this.#unpublished.splice(0), ...notices, ...messages];
    if (!(await this.call(world, "job", all))) throw new Error("a job fails without a fault");
  }

  /** @type {(world: World, user: string) => Promise<unknown>} */
  remove(world, user) {
    return this.call(world, "command", ["remove", user]);
  }

  /** @type {(world: World, method: string, choice: number) => Promise<void>} changes one of the latest messages */
  async #change(world, method, choice) {
    const rows = (await this.call(world, "rows"))?.filter(({ topic }) => topic === "room:1").slice(-3);
    const row = rows?.[Math.floor(choice * rows.length)];
    if (!row) return;
    if (!this.#cookies.has(row.author)) {
      const { headers } = await world.backend.callApp({ method: "GET", url: `/login/${row.author}`, headers: {} });
      this.#cookies.set(row.author, headers["set-cookie"][0].split(";")[0]);
    }
    const text = method === "PUT" ? world.ledger.text({ inRoom: true }) : "";
    world.note(`${row.author} changes ${row.text} to ${text || "deleted"}`);
    const headers = { cookie: this.#cookies.get(row.author) };
    const url = `/messages/room:1/${row.id}?version=${row.version}`;
    world.writes.push(world.backend.callApp({ method, url, headers }, text));
  }

  /** @type {(world: World, route: string, input?: unknown) => Promise<any>} resolves to null if the call fails */
  async call({ backend }, route, input = []) {
    const { status, body } = await backend.callApp(requestOf(route), JSON.stringify(input));
    return status === 200 ? JSON.parse(body) : null;
  }
}
