// One seed: rounds of random actions and faults, with the checks between them.

import { setTimeout as sleep } from "node:timers/promises";
import { host } from "../lib/fleet.mjs";
import { timeout } from "../lib/wait.mjs";
import { comeBack, logIn, round, users } from "./actions.mjs";
import { Backend } from "./backend.mjs";
import { admitsWhatItLacks, equalsDatabase, isRightOrStale } from "./checks.mjs";
import { Delays } from "./delays.mjs";
import { Ledger } from "./ledger.mjs";
import { Random } from "./random.mjs";
import { Tab } from "./tab.mjs";

/**
 * @import { Check } from "./checks.mjs"
 * @import { Guide } from "./guide.mjs"
 * @import { Page } from "./tab.mjs"
 */

// It is the promised "about a minute". A correct page needs a few seconds, unless it has the default refresh.
const patience = Number(process.env.SKEIN_PATIENCE ?? 1.5 * timeout);
const hasDefaultRefresh = process.env.SKEIN_REFRESH === "default";
const [rounds, faultsPerRound, writesPerRound] = [hasDefaultRefresh ? 1 : 4, 4, 2];
const devices = [0, 0, 1, 1]; // of each tab
// The second tab of each device does not refresh during a run, so only messages can make it right.
const refreshes = [hasDefaultRefresh ? "" : 3000, 24 * 3600_000];
const transports = ["URL", "phoenix.js", "long-poll"];

export class World {
  ledger = new Ledger();
  backend = new Backend();
  /** @type {Tab[]} */
  tabs = [];
  /** @type {Map<string, {end: () => unknown, isHarmless: boolean}>} */
  faults = new Map();
  /** @type {Promise<unknown>[]} the writes that have begun in this round */
  writes = [];
  skeinStoppedAt = 0;
  /** until the next message to every topic, only a refresh can repair a page */
  hasUnannouncedChange = false;
  delays = new Delays();
  /** @type {string[]} */
  trace = [];
  /** @type {Map<string, string>} the first violation of each kind, with the steps before it */
  violations = new Map();
  /** @type {Set<string>} the documents that have exhausted the patience, which they may do only once */
  #hopeless = new Set();
  /** the name of the step that runs alone, and so has caused any violation */
  #step = "";

  /**
   * @param {number} seed
   * @param {Guide} app
   */
  constructor(seed, app) {
    this.app = app;
    this.random = new Random(seed);
    // Many frameworks send neither header.
    this.droppedHeaders = this.random.chance(0.7) ? ["vary", "cache-control"] : [];
    this.hasServiceWorker = this.random.chance(0.4);
  }

  /** @type {(openPage: () => Promise<Page>) => Promise<void>} */
  async run(openPage) {
    try {
      await this.#start(openPage);
      for (let i = 0; i < rounds; i++) {
        for (const tab of this.tabs) await comeBack(this, tab);
        await this.#settle();
        for (let j = 0; j < writesPerRound; j++) await this.#alone(this.random.pick(this.app.writes));
        // Only the refresh repairs a crash, so a run with the default one always puts it to the test.
        await this.#alone(hasDefaultRefresh ? "crash" : this.random.pick(this.app.surprises));
        for (const action of round(this.random, faultsPerRound)) {
          await action(this, this.random.pick(this.tabs));
          await this.#expect(admitsWhatItLacks);
        }
        await this.#settle();
      }
      if (this.delays.areTooLong) this.report("no change shows within two seconds", undefined, String(this.delays));
    } finally {
      await this.backend.stop();
      await this.app.stop?.();
      for (const { page, relay } of this.tabs) await page.close().finally(() => relay.stop());
    }
  }

  /** @type {(openPage: () => Promise<Page>) => Promise<void>} */
  async #start(openPage) {
    await this.backend.start(`seed-${this.random.seed}`, await this.app.prepare(this));
    for (const [i, device] of devices.entries()) {
      const transport = transports[(this.random.seed + i) % transports.length];
      const tab = new Tab(this, `tab ${"ABCD"[i]}${device} (${transport})`, device, await openPage());
      this.tabs.push(tab);
      await tab.relay.start(host.replace(/^127\.\d+/, `127.${200 + device}`));
      await tab.visit();
      const hasWorker = this.hasServiceWorker;
      await tab.configure({ refresh: refreshes[i % 2], refreshes: i % 2 === 0, hasWorker, transport });
      await (devices[i - 1] === device ? tab.visit(users[device]) : logIn(this, tab, users[device]));
    }
  }

  /** @type {(text: string) => void} */
  note(text) {
    this.trace.push(text);
  }

  /** @type {(text: string) => void} notes a change for which no page gets a message */
  unannounced(text) {
    this.note(text);
    this.hasUnannouncedChange = true;
  }

  async finishWrites() {
    await Promise.all(this.writes.splice(0));
  }

  /** @type {(violation: string, tab?: Tab, details?: string) => void} */
  report(violation, tab, details = "") {
    const kind = this.#step ? `after ${this.#step}, ${violation}` : violation;
    if (this.violations.has(kind)) return;
    const where = tab ? `${tab.name} of ${tab.user}: ` : "";
    this.violations.set(kind, [`${where}${kind} ${details}`, ...this.trace.slice(-40)].join("\n  "));
  }

  /**
   * fault calls begin, which returns the function that ends the fault. Pages must recover despite a harmless one.
   * @type {(name: string, begin: () => () => unknown, options?: {isHarmless: boolean}) => void}
   */
  fault(name, begin, { isHarmless = false } = {}) {
    if (this.faults.has(name)) return;
    this.note(name);
    this.faults.set(name, { end: begin(), isHarmless });
  }

  /** @type {(name: string | undefined) => Promise<void>} */
  async heal(name) {
    const fault = this.faults.get(name);
    if (!this.faults.delete(name)) return;
    this.note(`over: ${name}`);
    await fault.end();
  }

  /** @type {(name: string) => Promise<void>} runs one step between two checks, so that no other hides its effect */
  async #alone(name) {
    const isWrite = this.app.writes.includes(name);
    const known = this.#hopeless.size;
    this.#step = name;
    const began = Date.now();
    await this.app.step(name, this, this.random.pick(this.tabs), this.random.next());
    await this.finishWrites();
    const took = Date.now() - began;
    await (isWrite ? this.#expect(equalsDatabase) : this.#settle());
    for (const tab of this.tabs.filter(({ user }) => user)) {
      if (isWrite && !tab.refreshes) await this.delays.measure(tab, began, took);
      if (this.#hopeless.size > known) await tab.go(0); // or the next step would get the blame too
    }
    this.#step = "";
  }

  /** settle ends all faults. It compares before the last writes too, because these could repair a page. */
  async #settle() {
    await this.finishWrites();
    if (this.faults.size > 0 || this.hasUnannouncedChange) await this.#expect(isRightOrStale);
    for (const [name, { isHarmless }] of this.random.shuffle([...this.faults])) if (!isHarmless) await this.heal(name);
    await this.#expect(equalsDatabase);
    for (const name of [...this.faults.keys()]) await this.heal(name);
    await this.#expect(equalsDatabase);
    await this.app.writeToAll(this);
    this.hasUnannouncedChange = false;
    await this.#expect(equalsDatabase);
    for (const user of users) {
      const forged = (await this.app.rows(this, user)).find((row) => this.ledger.isForged(row));
      if (forged) this.report("access has ended, but a page writes", undefined, forged);
    }
    this.note("all faults are over");
  }

  /** @type {(check: Check) => Promise<void>} waits until no tab fails */
  async #expect(check) {
    const deadline = Date.now() + patience;
    for (const tab of this.tabs.filter(({ user }) => user)) {
      let pause = 100;
      for (let complaint = await check(tab); complaint; complaint = await check(tab)) {
        const [kind, details] = complaint;
        const key = `${tab.name} ${tab.openedAt} ${kind}`;
        if (this.#hopeless.has(key)) break;
        if (Date.now() > deadline) {
          this.#hopeless.add(key);
          this.report(kind, tab, details);
          break;
        }
        await sleep((pause = Math.min(1.5 * pause, 1000)));
      }
    }
  }
}
