// Runs examples/ai-chat with real processes, and opens its pages as the devices of users.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { isDeepStrictEqual, promisify } from "node:util";
import { build as bundle } from "esbuild";
import { addresses, binaries, Fleet, host, run } from "../lib/fleet.mjs";
import { startRedis } from "../lib/redis.mjs";
import { eventually } from "../lib/wait.mjs";

export const example = process.env.SKEIN_AI_CHAT ?? path.join(import.meta.dirname, "../../../examples/ai-chat");
const execute = promisify(execFile);
const read = (file) => readFileSync(path.join(example, file), "utf8");

export const stale = "The chat has changed in the meantime. Check it, and try again.";
export const photoRule = "A photo must be a JPEG, PNG, GIF or WebP file of at most 5 MB.";

export const responds = (url) => fetch(url).then(() => true, () => false);
export const build = () => execute("npm", ["run", "build"], { cwd: example });

/** counted returns the text of the scripted model up to a number. */
export const counted = (last) => Array.from({ length: last }, (_, i) => ` ${i + 1}`).join("");

/** question returns the body that asks a question. */
export const question = (id, text, ...files) => {
  return { question: { id, role: "user", parts: [...files, { type: "text", text }] } };
};

const pixel = Buffer.from("R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7", "base64");

/** photo returns a file of a size in bytes. */
export function photo(size = pixel.length) {
  return { name: "cat.gif", mimeType: "image/gif", buffer: Buffer.concat([pixel], size) };
}

/** App is the example with its own addresses. */
export class App {
  /** The output of all programs. */
  lines = [];
  servers = [];
  #folder = mkdtempSync(path.join(tmpdir(), "ai-chat-"));
  #config = read("skein.yaml").replace("127.0.0.1:8080", `${host}:*`);
  #env = { ...process.env, SKEIN_BIN: binaries, SKEIN_DATABASE: undefined };
  #programs = [];
  #networks = [];
  #edges = [];
  #redis;

  constructor(browser) {
    this.browser = browser;
  }

  /** startByCommand does what the README says. */
  async startByCommand() {
    const [web, listen, http, grpc, presence] = await addresses(5);
    const config = path.join(this.#folder, "skein.yaml");
    writeFileSync(config, this.#config);
    this.#edges = [listen];
    Object.assign(this.#env, { CHAT_URL: `http://${web}`, CHAT_SOCKET: `ws://${listen}/socket` });

    const flags = ["--config", config, "--listen", listen, "--http", http, "--grpc", grpc, "--presence-grpc", presence];
    this.servers.push(Object.assign(this.#spawn("./run", flags), { url: `http://${web}` }));
    await eventually("the example responds", async () => (await responds(`http://${web}`)) || pause(200), 600_000);
  }

  /** startFleet starts two routers, two edges, an outbox reader and two servers. `earlier` precedes the schema. */
  async startFleet(store, earlier = "") {
    const keys = path.join(this.#folder, "secret.key");
    await run("skein", ["keys", "token", "--out", keys]);
    if (store === "redis") this.#redis = await startRedis();
    let config = `${this.#config.replace("secret.key", keys)}history_store: ${this.#redis?.url ?? "memory"}\n`;
    config += "\napi_keys: []\n"; // a test asks the routers for the owner of a topic
    this.fleet = new Fleet({ routers: 2, http: true, config, edge: ["--drain-spread", "200ms"] });

    const data = this.#folder;
    Object.assign(this.#env, { SKEIN_DATABASE: `postgres:///postgres?user=postgres&host=${data}` });
    this.postgres = this.#spawn(path.join(import.meta.dirname, "../../../examples/workspace/postgres"), [data]);
    await this.fleet.start();
    this.#edges = this.fleet.edges.map((edge) => edge.host);
    await eventually("PostgreSQL responds", () => this.sql("SELECT 1").catch(() => pause(200)));
    await this.sql((await run("skein", ["outbox", "schema"])) + earlier + read("schema.sql"));

    const routers = this.fleet.routers.map(({ grpc }) => grpc).join();
    this.outbox = this.#spawn(path.join(binaries, "skein"), ["outbox", "--router", routers]);
    this.#env.SKEIN_TOKEN_SECRETS = keys;
    this.servers = await Promise.all([this.startServer(), this.startServer()]);
  }

  async startServer(env) {
    const url = `http://${(await addresses(1))[0]}`;
    const server = this.#spawn(process.execPath, ["dist/server.js"], { CHAT_URL: url, ...env });
    await eventually("the server responds", () => responds(url));
    return Object.assign(server, { url });
  }

  async sql(text) {
    const flags = ["--no-psqlrc", "--set=ON_ERROR_STOP=1", "--tuples-only", "--no-align", "--command", text];
    return (await execute("psql", [...flags, this.#env.SKEIN_DATABASE])).stdout.trim();
  }

  /** call sends a request as a user, and posts the body if there is one. */
  call(user, route, body, server = this.servers[0]) {
    const headers = { cookie: `chat_user=${user}`, "content-type": "application/json" };
    const method = body ? "POST" : "GET";
    return fetch(`${server.url}${route}?user=${user}`, { headers, method, body: JSON.stringify(body) });
  }

  async messages(chat, server) {
    return (await (await this.call("ada", `/chats/${chat}`, undefined, server)).json()).messages;
  }

  /** seen returns what a current page of Ada would say about a chat. */
  async seen(chat, server) {
    const answer = (await this.messages(chat, server)).at(-1);
    if (!answer) return "empty";
    const { id, parts, metadata: { status } } = answer;
    return status === "running" ? `${id} running` : `${id} ${status} ${parts.length}`;
  }

  /** ask writes to a chat of Ada like a current page. */
  async ask(chat, body, server) {
    return this.call("ada", `/chats/${chat}`, { seen: await this.seen(chat, server), ...body }, server);
  }

  /** open logs a user in on a new device, and goes to an address of the example if there is one. */
  async open(user, address, server = this.servers[0]) {
    const network = await new Network(this.#edges).start();
    this.#networks.push(network);

    const page = await this.browser.page(`${server.url}/login.html`);
    await page.context().addCookies([{ name: "chat_user", value: user, url: server.url }]);
    await page.route("**/session", (route) => route.fulfill({ json: { user, socket: network.socket } }));
    const device = new Device(page, network);
    if (address) await device.visit(address);
    return device;
  }

  /** openHook opens a page of Ada that has only the hook, as `window.chat`, and shows the statuses. */
  async openHook(chat) {
    const contents = `
      import { createRoot } from "react-dom/client";
      import { useSharedChat } from "./page/use-shared-chat";
      function Page() {
        const { messages, status } = (window.chat = useSharedChat("${chat}"));
        return <p>{[status, ...messages.map(({ metadata }) => metadata?.status ?? "question")].join(" ")}</p>;
      }
      createRoot(document.getElementById("root")).render(<Page />);`;
    const stdin = { contents, loader: "jsx", resolveDir: example };
    const { outputFiles } = await bundle({ stdin, bundle: true, format: "esm", jsx: "automatic", write: false });
    const script = outputFiles[0].text;

    const device = await this.open("ada");
    await device.page.route("**/main.js", (route) => route.fulfill({ contentType: "text/javascript", body: script }));
    await device.visit("/");
    return device;
  }

  /** modelEnded waits until the model has ended an attempt to answer a question. */
  modelEnded(question) {
    return eventually("the model ends", () => this.lines.find((line) => line.startsWith(`"${question}": the model`)));
  }

  async closeDevices() {
    await this.browser.closeTabs();
    for (const network of this.#networks.splice(0)) network.stop();
    assert.deepEqual(this.browser.complaints.splice(0).filter((text) => /^exception|React/.test(text)), []);
  }

  async stop() {
    const { edges = [], presence = [], routers = [] } = this.fleet ?? {};
    await Promise.all([...edges, ...presence, ...routers].map((each) => each.stop("SIGKILL")));
    for (const program of this.#programs.toReversed()) await program.stop("SIGINT");
    this.#redis?.kill();
    rmSync(this.#folder, { recursive: true });
    await this.closeDevices();
  }

  #spawn(command, args, env = {}) {
    let child, exited;
    const program = {
      start: () => {
        child = spawn(command, args, { cwd: example, env: { ...this.#env, ...env } });
        exited = once(child, "exit");
        for (const output of [child.stdout, child.stderr]) {
          createInterface(output).on("line", (line) => {
            this.lines.push(line);
            if (process.env.SKEIN_VERBOSE) console.error(line);
          });
        }
      },
      signal: (name) => child.kill(name),
      stop: (name) => (child.kill("SIGCONT"), child.kill(name), exited),
    };
    program.start();
    this.#programs.push(program);
    return program;
  }
}

/** Network connects the sockets of one device to the edges in turn. */
class Network {
  #online = true;
  #silent = false;
  #sockets = new Set();
  #turn = 0;

  constructor(edges) {
    this.server = net.createServer((near) => {
      if (!this.#online) return void near.destroy();
      if (this.#silent) return void this.#sockets.add(near.on("error", () => {}));
      const [address, port] = edges[this.#turn++ % edges.length].split(":");
      const far = net.connect(Number(port), address);
      for (const [from, to] of [[near, far], [far, near]]) {
        this.#sockets.add(from);
        from.on("error", () => to.destroy()).pipe(to);
      }
    });
  }

  async start() {
    await once(this.server.listen(0, host), "listening");
    this.socket = `ws://${host}:${this.server.address().port}/socket`;
    return this;
  }

  setOnline(online) {
    this.#online = online;
    if (!online) for (const socket of this.#sockets) socket.destroy();
  }

  /** silence lets the sockets die unnoticed, like those of a laptop that has slept. */
  silence() {
    this.#silent = true;
    for (const socket of this.#sockets) socket.unpipe().pause();
  }

  stop() {
    this.setOnline(false);
    this.server.close();
  }
}

/** Device is a page of the example. Its methods concern the last answer. */
export class Device {
  constructor(page, network) {
    Object.assign(this, { page, network });
  }

  visit(address) {
    return this.page.goto(new URL(address, this.page.url()).href);
  }

  /** ask returns the id of the answer. */
  async ask(question) {
    await this.page.fill("input", question);
    return (await (await this.write("Ask")).json()).id;
  }

  /** write presses a button, and returns the server's response. */
  async write(button) {
    const response = this.page.waitForResponse((each) => each.request().method() === "POST");
    await this.press(button);
    return response;
  }

  /** showsPhoto waits until the browser has decoded the photo of a question. */
  showsPhoto() {
    const photo = this.page.locator("li.user img");
    return eventually("the photo shows", () => photo.evaluate((image) => image.naturalWidth));
  }

  texts(selector) {
    return this.page.locator(selector).allTextContents();
  }

  /** shows waits until the elements of a selector have these texts. */
  async shows(selector, expected) {
    const isShown = async () => isDeepStrictEqual(await this.texts(selector), expected);
    await eventually(selector, isShown).catch(async () => assert.deepEqual(await this.texts(selector), expected));
  }

  press(button) {
    return this.page.click(`button:text("${button}")`);
  }

  /** sleep keeps the page from learning anything until it writes. */
  async sleep() {
    this.network.silence();
    let isAsleep = true;
    await this.page.route("**/chats/*", (route) => {
      return isAsleep && route.request().method() === "GET" ? route.abort() : route.fallback();
    });
    this.page.on("request", (request) => (isAsleep &&= request.method() !== "POST"));
  }

  async setOnline(online) {
    this.network.setOnline(online);
    await this.page.context().setOffline(!online);
  }

  text() {
    return this.page.evaluate(() => {
      const parts = [...document.querySelectorAll(".assistant")].at(-1)?.querySelectorAll(".text") ?? [];
      return [...parts].map((part) => part.textContent).join("");
    });
  }

  /** reaches waits for a number of tokens while the text grows, checks each token, and returns how many there are. */
  async reaches(tokens) {
    const { length } = counted(tokens);
    let text = await this.text();
    while (text.length < length) {
      const before = text;
      await eventually(`the text grows from "${before.slice(-10)}" to ${tokens} tokens`, async () => {
        await pause(300);
        text = await this.text();
        return text.length > before.length;
      });
    }

    const count = text.split(" ").length - 1;
    assert.equal(text, counted(count));
    return count;
  }

  async ends(status) {
    await this.page.locator(".assistant").last().locator(`footer b:text-is("${status}")`).waitFor();
  }

  /** html returns all messages, including the states of their parts. */
  html() {
    return this.page.innerHTML("ol");
  }
}
