// A reader of docs/go.md, who saves its blocks and runs its commands in a new folder beside the checkout.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, copyFileSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import path from "node:path";
import { promisify } from "node:util";
import { binaries, host } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";
import { eventually } from "../lib/wait.mjs";

export const root = path.join(import.meta.dirname, "../../..");

// The ports stay as they are printed, on a loopback address that only this process uses.
const page = readFileSync(path.join(root, "docs/go.md"), "utf8").replaceAll("127.0.0.1", host);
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

  /** @type {(number: number) => { language: string, code: string }[]} */
  #blocks(number) {
    const section = page.split("\n## ").find((text) => text.startsWith(`${number}. `));
    return [...section.matchAll(/```(\w+)\n(.*?)```/gs)].map(([, language, code]) => ({ language, code }));
  }

  /** @type {(number: number) => string[]} returns the shell blocks of a step */
  commands(number) {
    return this.#blocks(number).filter(({ language }) => language === "sh").map(({ code }) => code);
  }

  async createProject() {
    symlinkSync(root, path.join(this.#projects, "skein"));
    await this.run(this.commands(1)[0], this.#projects);

    // With Skein's versions, the result does not depend on the day, and Go has compiled the libraries already.
    const libraries = /(?<=^\t)(github.com\/(jackc|golang-jwt)|go.opentelemetry.io)\/\S+ \S+/gm;
    this.versions = readFileSync(path.join(root, "go.mod"), "utf8").match(libraries);
  }

  /** @type {(number: number) => void} puts the code of a step where the page says */
  save(number) {
    for (const { language, code } of this.#blocks(number)) {
      const name = code.match(/^(?:\/\/|--|#|<!--) (\S+\.\w+)/)?.[1];
      if (name) writeFileSync(path.join(this.#folder, name), code);
      else if (language === "js") appendFileSync(path.join(this.#folder, "static/chat.js"), code);
      else if (code.includes("mux.Handle")) this.insert("main.go", "// Add routes here.", code);
      else if (code.includes("handler.On")) this.insert("main.go", "// Add handlers here.", code);
      else if (code.includes("tracer.Start")) this.insert("messages.go", "d draft) error {", code);
      else if (language === "yaml") this.replace("skein.yaml", "connect: token\n", code);
      else assert.equal(language, "sh", `no place for ${code}`);
    }
  }

  /** @type {(name: string, after: string, code: string) => void} */
  insert(name, after, code) {
    this.replace(name, after, `${after}\n${code}`);
  }

  /** @type {(name: string, old: string, code: string) => void} */
  replace(name, old, code) {
    const file = path.join(this.#folder, name);
    const text = readFileSync(file, "utf8");
    assert.ok(text.includes(old), `${name} lacks ${old}`);
    writeFileSync(file, text.replace(old, () => code));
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
  async restartApp(commands = this.commands(2)[0]) {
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
