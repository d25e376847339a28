// The process of a driver, and its lines.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { within } from "../phoenixjs/lib/wait.mjs";

const startup = 10 * 60_000; // a driver may compile first
const running = new Set();
process.on("exit", () => running.forEach((driver) => driver.signal()));

export class Driver {
  /** failure is set when the driver has ended by itself, or has broken the protocol. */
  failure = null;
  features = null;
  #listeners = new Map();
  #child;
  #log;

  constructor(command, log = () => {}) {
    this.command = command;
    this.#log = log;
  }

  async start() {
    // The command gets its own group, so that a kill also ends the programs that it starts.
    this.#child = spawn(this.command, { shell: true, detached: true, stdio: ["pipe", "pipe", "inherit"] });
    running.add(this);
    this.#child.stdin.on("error", () => {}); // the exit is reported instead
    this.closed = once(this.#child, "close");
    await within(`the event ready of "${this.command}"`, new Promise((resolve, reject) => {
      createInterface(this.#child.stdout).on("line", (line) => this.#read(line) && resolve());
      this.closed.then(([status, signal]) => {
        if (running.delete(this)) reject((this.failure = new Error(`the driver "${this.command}" has ended with ${status ?? signal}`)));
      }, reject);
    }), startup);
    return this;
  }

  #read(line) {
    this.#log(`driver ──▶ ${line}`);
    let event;
    try {
      event = JSON.parse(line);
    } catch {
      if (this.features) this.failure ??= new Error(`the driver has printed a line that is not JSON; write logs to standard error: ${line.slice(0, 200)}`);
    }
    if (event?.event === "ready") this.features = event.features ?? [];
    else this.#listeners.get(event?.client)?.(event);
    return this.features !== null;
  }

  listen(client, listener) {
    this.#listeners.set(client, listener);
  }

  write(command) {
    const line = JSON.stringify(command);
    this.#log(`suite  ──▶ ${line}`);
    this.#child.stdin.write(`${line}\n`);
  }

  signal() {
    if (!running.delete(this)) return;
    try {
      process.kill(-this.#child.pid, "SIGKILL");
    } catch (error) {
      if (error.code !== "ESRCH") throw error;
    }
  }

  /** kill ends the driver at once, and waits until all that it has printed is read. */
  async kill() {
    this.signal();
    await this.closed;
  }
}
