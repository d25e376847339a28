// A reader of docs/go.md, who copies its example to a new folder beside the checkout, and runs the commands.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, globSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import path from "node:path";
import { promisify } from "node:util";
import { binaries, host } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";
import { eventually } from "../lib/wait.mjs";

export const root = path.join(import.meta.dirname, "../../..");

// The ports stay as they are printed, on a loopback address that only this process uses.
const read = (file) => readFileSync(file, "utf8").replaceAll("127.0.0.1", host);
const pages = ["docs/go.md", "examples/go-postgres/README.md"].map((page) => read(path.join(root, page))).join("");
const compileTime = 15 * 60_000;

export class Reader {
  #projects = scratch("go");
  #folder = path.join(this.#projects, "chat");
  #terminals = new Map();
  #env;

  /** @param {Record<string, string>} env */
  constructor(env) {
    this.#env = {
      ...process.env,
      ...env,
      PATH: `${binaries}:${process.env.PATH}`,
      SKEIN_BIN: "",
      SKEIN_LISTEN: `${host}:4000`,
      SKEIN_ROUTER: `${host}:5000`,
    };
  }

  /** @type {(text: string) => string} returns the only shell block that contains a text */
  commands(text) {
    const found = [...pages.matchAll(/```sh\n(.*?)```/gs)].map(([, code]) => code).filter((code) => code.includes(text));
    assert.equal(found.length, 1, `blocks with ${text}`);
    return found[0];
  }

  async createProject() {
    symlinkSync(root, path.join(this.#projects, "skein"));
    await this.run(this.commands("cp -R"), this.#projects);
    for (const file of globSync(path.join(this.#folder, "{*.go,*.yaml,static/*.html}"))) writeFileSync(file, read(file));

    // With Skein's versions, the result does not depend on the day, and Go has compiled the libraries already.
    const libraries = /(?<=^\t)(github.com\/(jackc|golang-jwt|grpc-ecosystem)|go.opentelemetry.io)\/\S+ \S+/gm;
    this.versions = readFileSync(path.join(root, "go.mod"), "utf8").match(libraries);
  }

  /** @type {(commands: string, cwd?: string) => Promise<string>} */
  async run(commands, cwd = this.#folder) {
    const options = { cwd, env: this.#env, timeout: compileTime };
    const { stdout } = await promisify(execFile)("bash", ["-ec", commands], options).catch((error) => {
      throw new Error(`${error.message}${error.stdout}`);
    });
    return stdout;
  }

  /** @type {(commands?: string) => Promise<void>} */
  async restartApp(commands = this.commands("go mod tidy")) {
    await this.run(`go mod edit ${this.versions.map((line) => `-require ${line.replace(" ", "@")}`).join(" ")}`);
    copyFileSync(path.join(root, "go.sum"), path.join(this.#folder, "go.sum"));
    await this.#restart("app", commands, () => fetch(`http://${host}:8000/token`).catch(() => false));
  }

  /** @type {(commands: string) => Promise<void>} */
  restartSkein(commands) {
    return this.#restart("skein", commands, () => this.output("skein").includes("is up"));
  }

  /** @type {(name: string, commands: string, isReady: () => unknown) => Promise<void>} */
  async #restart(name, commands, isReady) {
    await this.interrupt(name);

    const child = spawn("bash", ["-ec", commands], { cwd: this.#folder, env: this.#env, detached: true });
    const terminal = { child, output: "", closed: once(child, "close") };
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (terminal.output += text));
    this.#terminals.set(name, terminal);

    await eventually(`${name} is ready`, () => child.exitCode !== null || isReady(), compileTime);
    assert.equal(child.exitCode, null, terminal.output);
  }

  /** @type {(name: string) => string} */
  output(name) {
    return this.#terminals.get(name)?.output ?? "";
  }

  /** @type {(name: string) => Promise<void>} presses ctrl-C in the terminal "app" or "skein" */
  async interrupt(name) {
    const terminal = this.#terminals.get(name);
    this.#terminals.delete(name);
    if (terminal?.child.exitCode === null) process.kill(-terminal.child.pid, "SIGINT");
    await terminal?.closed;
  }
}
