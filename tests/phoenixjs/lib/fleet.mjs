// A fleet of real Skein processes on loopback. Each process keeps its ports after a restart,
// and writes its output to its own file.

import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createWriteStream, mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { scratch } from "./scratch.mjs";
import { eventually } from "./wait.mjs";

const here = path.dirname(fileURLToPath(import.meta.url));
/** binaries is the folder of the programs under test. */
export const binaries = path.resolve(process.env.SKEIN_BIN ?? path.join(here, "../../../bin"));
const logs = process.env.SKEIN_LOGS ?? mkdtempSync(path.join(tmpdir(), "skein-logs-"));

/** Process is one Skein process that can be stopped and started again. */
export class Process {
  #child = null;
  #starts = 0;

  constructor(id, binary, args, admin) {
    Object.assign(this, { id, binary, args, admin });
  }

  get pid() {
    return this.#child.pid;
  }

  /** status is the exit status; null while the process runs, or if a signal has killed it. */
  get status() {
    return this.#child.exitCode;
  }

  async start() {
    this.launch();
    await this.ready();
  }

  launch() {
    mkdirSync(logs, { recursive: true });
    this.log = path.join(logs, `${this.id}-${this.admin.split(":")[1]}.${++this.#starts}.log`); // several fleets use the same ids
    const child = spawn(path.resolve(binaries, this.binary), this.args, { stdio: ["ignore", "pipe", "pipe"] });
    const log = createWriteStream(this.log);
    child.stdout.pipe(log);
    child.stderr.pipe(log);
    this.#child = child;
  }

  async ready() {
    const child = this.#child;
    await eventually(`${this.id} is ready`, async () => {
      if (child.exitCode !== null) throw new Error(`${this.id} exited with status ${child.exitCode}; see ${this.log}`);
      const response = await fetch(`http://${this.admin}/readyz`).catch(() => null);
      return response?.ok;
    });
  }

  /** stop ends the process and waits for it. */
  async stop(signal = "SIGTERM") {
    const child = this.#child;
    if (!child || child.exitCode !== null || child.signalCode !== null) return;
    const exited = once(child, "exit");
    child.kill(signal);
    await exited;
  }

  /** throttled suspends the process for 80 % of the time, until during has ended. */
  async throttled(during) {
    const timer = setInterval(() => {
      this.#child.kill("SIGSTOP");
      setTimeout(() => this.#child.kill("SIGCONT"), 720);
    }, 900); // shorter than the interval of reports, so that each report contains a pause
    try {
      await during();
    } finally {
      clearInterval(timer);
    }
  }

  async restart(signal = "SIGTERM") {
    await this.stop(signal);
    await this.start();
  }
}

/**
 * Fleet is 3 routers, a presence instance and 2 edges, unless told otherwise.
 * config is the text of a YAML file that all processes read. edge has further flags
 * of the edges, member those of the routers and presence instances. With dashboard, each
 * presence instance serves one, at the address dashboard. With http, each router serves the
 * HTTP API, at the address http. The ids of routers and edges begin with prefix.
 *
 * The edges serve the demo on loopback, so every topic is open unless config has namespaces. Fleet adds no
 * other rule, because config may come from the manual: with http, config needs api_keys, which may be [].
 * If config lists API keys or has insecure, the processes also get the gossip key that such a fleet needs.
 */
export class Fleet {
  routers = [];
  presence = [];
  edges = [];
  #sizes;
  #config = [];
  #edgeFlags;
  #memberFlags;
  #routerFlags;
  #dashboard;
  #http;
  #prefix;

  constructor({ routers = 3, presence = 1, edges = 2, config = "", edge = [], member = [], dashboard = false, http = false, prefix = "" } = {}) {
    this.#sizes = { routers, presence, edges };
    this.#edgeFlags = edge;
    this.#memberFlags = member;
    this.#routerFlags = /handler_calls/.test(config) ? [] : ["--handler-calls=1024"];
    this.#dashboard = dashboard;
    this.#http = http;
    this.#prefix = prefix;
    if (/api_keys"?:(?!\s*\[\])|insecure/.test(config)) {
      const key = `--gossip-keys=${randomBytes(32).toString("base64")}`;
      this.#edgeFlags = [key, ...edge];
      this.#memberFlags = [key, "--fleet-auth=required", ...member];
    }
    if (config) {
      const file = path.join(scratch("config"), "skein.yaml");
      writeFileSync(file, config);
      this.#config = ["--config", file];
    }
  }

  async start() {
    // Every router gets all seed addresses, so that each of them can be restarted.
    const gossip = await addresses(this.#sizes.routers);
    for (const [i, own] of gossip.entries()) {
      const [http] = this.#http ? await addresses(1) : [];
      await this.#member(this.routers, `${this.#prefix}router-${i + 1}`, "skein-router", own, gossip.filter((seed) => seed !== own), [...this.#config, ...this.#routerFlags, ...(http ? ["--http", http] : [])]);
      this.routers.at(-1).http = http;
    }
    await Promise.all(this.routers.map((router) => router.ready()));
    for (const [i, own] of (await addresses(this.#sizes.presence)).entries()) {
      const [dashboard] = this.#dashboard === true ? await addresses(1) : [this.#dashboard || ""];
      await this.#member(this.presence, `presence-${i + 1}`, "skein-presence", own, gossip, ["--dashboard", dashboard, ...this.#config]);
      this.presence.at(-1).dashboard = dashboard;
    }
    await Promise.all(this.presence.map((instance) => instance.ready()));
    for (let i = 0; i < this.#sizes.edges; i++) await this.addEdge();
    return this;
  }

  /** addEdge starts one more edge, with further flags. */
  async addEdge(...flags) {
    await this.#edge(`${this.#prefix}edge-${String.fromCharCode(97 + this.edges.length)}`, flags);
    return this.edges.at(-1);
  }

  async stop() {
    for (const group of [this.edges, this.presence, this.routers]) {
      await Promise.all(group.map((process) => process.stop()));
    }
  }

  /** publish sends a message as a backend would. */
  async publish(topic, event, payload) {
    await run("skein", ["publish", topic, event, JSON.stringify(payload), "--router", this.routers[0].grpc]);
  }

  async #member(group, id, binary, gossip, join, flags = []) {
    const [grpc, admin] = await addresses(2);
    const member = new Process(id, binary, ["--id", id, "--grpc", grpc, "--gossip", gossip, "--admin", admin, "--join", join.join(","), ...flags, ...this.#memberFlags], admin);
    member.grpc = grpc;
    group.push(member);
    member.launch();
  }

  async #edge(id, flags) {
    const [listen, admin, agent] = await addresses(3);
    const routers = this.routers.map(({ grpc }) => grpc).join(",");
    const args = ["--id", id, "--listen", listen, "--admin", admin, "--agent", agent, "--routers", routers, "--drain-delay", "100ms", "--demo", ...this.#config, ...this.#edgeFlags, ...flags];
    const edge = new Process(id, "skein-edge", args, admin);
    edge.host = listen;
    edge.agent = agent;
    edge.url = `http://${listen}`;
    edge.socket = `ws://${listen}/socket`;
    this.edges.push(edge);
    await edge.start();
  }
}

/** run runs a command of bin/ to its end and returns what it printed. */
export async function run(binary, args) {
  const child = spawn(path.join(binaries, binary), args, { stdio: ["ignore", "pipe", "pipe"] });
  let output = "";
  child.stdout.on("data", (data) => (output += data));
  child.stderr.on("data", (data) => (output += data));
  const [status] = await once(child, "close");
  if (status !== 0) throw new Error(`${binary} ${args.join(" ")} exited with status ${status}: ${output}`);
  return output;
}

/**
 * host is a loopback address that belongs to this process: suites run at the
 * same time, and never take a port from each other.
 */
export const host = process.platform === "linux"
  ? `127.${64 + (process.pid >> 16)}.${(process.pid >> 8) & 255}.${process.pid & 255}`
  : "127.0.0.1"; // other systems have only this one

// The ports of processes are lower than those that the system uses for outgoing connections.
// Otherwise, a connection could use a port before the process listens on it.
const firstPort = 20000;
const ports = 12000;
let nextPort = 0;

// addresses returns addresses with free ports, and does not return the same port again soon.
export async function addresses(count) {
  const list = [];
  for (let tries = 0; list.length < count; tries++) {
    if (tries === ports) throw new Error("no port is free");
    nextPort = (nextPort + 1) % ports;
    const port = firstPort + nextPort;
    const server = createServer().listen(port, host);
    const free = await once(server, "listening").then(() => true, () => false);
    if (!free) continue;
    await new Promise((resolve) => server.close(resolve));
    list.push(`${host}:${port}`);
  }
  return list;
}
