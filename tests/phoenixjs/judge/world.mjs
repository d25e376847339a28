// One seed: rounds of random actions and faults, and the checks of the three invariants.

import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { host } from "../fleet.mjs";
import { timeout } from "../wait.mjs";
import { comeBack, logIn, round, users } from "./actions.mjs";
import { Backend } from "./backend.mjs";
import { Ledger } from "./ledger.mjs";
import { Random } from "./random.mjs";
import { Tab } from "./tab.mjs";

/**
 * @import { Guide } from "./guide.mjs"
 * @import { Page, View } from "./tab.mjs"
 */

const patience = Number(process.env.SKEIN_PATIENCE ?? timeout);
const [rounds, faultsPerRound] = [4, 4];
const devices = [0, 0, 1, 1]; // of each tab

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
  /** @type {string[]} */
  trace = [];
  /** @type {Map<string, string>} the first violation of each kind, with the steps before it */
  violations = new Map();
  /** @type {Set<string>} the documents that have exhausted the patience, which they may do only once */
  #hopeless = new Set();

  /**
   * @param {number} seed
   * @param {Guide} app
   */
  constructor(seed, app) {
    this.app = app;
    this.random = new Random(seed);
    // Many frameworks send neither header.
    this.droppedHeaders = this.random.chance(0.7) ? ["vary", "cache-control"] : [];
  }

  /** @type {(openPage: () => Promise<Page>) => Promise<void>} */
  async run(openPage) {
    try {
      await this.#start(openPage);
      for (let i = 0; i < rounds; i++) {
        for (const tab of this.tabs) await comeBack(this, tab);
        await this.#settle();
        for (const action of round(this.random, faultsPerRound)) {
          await action(this, this.random.pick(this.tabs));
          await this.#expect((tab) => this.#admitsWhatItLacks(tab));
        }
        await this.#settle();
      }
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
      const tab = new Tab(this, `tab ${"ABCD"[i]}${device}`, device, await openPage());
      this.tabs.push(tab);
      await tab.relay.start(host.replace(/^127\.\d+/, `127.${200 + device}`));
      await tab.visit();
      await (devices[i - 1] === device ? tab.visit(users[device]) : logIn(this, tab, users[device]));
    }
  }

  /** @type {(text: string) => void} */
  note(text) {
    this.trace.push(text);
  }

  /** @type {(kind: string, tab?: Tab, details?: string) => void} */
  report(kind, tab, details = "") {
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

  /** settle ends all faults. It compares before the last writes too, because these could repair a page. */
  async #settle() {
    for (const [name, { isHarmless }] of this.random.shuffle([...this.faults])) if (!isHarmless) await this.heal(name);
    await Promise.all(this.writes.splice(0));
    await this.#expect((tab) => this.#equalsDatabase(tab));
    for (const name of [...this.faults.keys()]) await this.heal(name);
    await this.app.writeToAll(this);
    await this.#expect((tab) => this.#equalsDatabase(tab));
    for (const user of users) {
      const forged = (await this.app.rows(this, user)).find((row) => this.ledger.isForged(row));
      if (forged) this.report("access has ended, but a page writes", undefined, forged);
    }
    this.note("all faults are over");
  }

  /** @type {(check: (tab: Tab) => Promise<string[] | undefined>) => Promise<void>} waits until no tab fails */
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

  /** @type {(tab: Tab) => Promise<View>} */
  async #view(tab) {
    const view = await tab.page.run(this.app.view);
    const [text] = this.ledger.forbidden(view.lines.join(), tab.login);
    if (text) this.report("access has ended, but a page shows a later item", tab, text);
    return view;
  }

  /** @type {(tab: Tab) => boolean} */
  #hasAccess({ login, user }) {
    return login.ended === Infinity && !this.ledger.removals.has(user);
  }

  /** @type {(tab: Tab) => string | undefined} returns why a page must know that it is incomplete */
  #lack(tab) {
    const since = Math.max(tab.openedAt, this.skeinStoppedAt);
    const lacksLoad = this.app.loads(tab.user).some((path) => !(tab.loads.get(path) > since));
    const isLoadBroken = tab.failing.has("load") || tab.gates.isClosed("load") || !this.backend.isAppUp;
    if (tab.gates.isClosed("network")) return undefined;
    if (tab.sockets === 0 || !this.backend.isSkeinUp) return "it is disconnected";
    if (lacksLoad) return isLoadBroken ? "its load fails or waits" : "no load has reached the app";
    return this.#hasAccess(tab) ? undefined : "its access has ended";
  }

  /** @type {(tab: Tab) => Promise<string[] | undefined>} */
  async #admitsWhatItLacks(tab) {
    const { isComplete } = await this.#view(tab);
    const lack = this.#lack(tab);
    return isComplete && lack ? [`a page looks complete, although ${lack}`] : undefined;
  }

  /** @type {(tab: Tab) => Promise<string[] | undefined>} */
  async #equalsDatabase(tab) {
    if (!this.#hasAccess(tab)) return this.#admitsWhatItLacks(tab);
    const [{ lines, isComplete }, rows] = [await this.#view(tab), await this.app.rows(this, tab.user)];
    const details = `\n  page:     ${lines.join(" | ")}\n  database: ${rows.join(" | ")}`;
    if (!isComplete) return ["a page stays incomplete", details];
    if (isDeepStrictEqual(lines, rows)) return this.#admitsWhatItLacks(tab);
    if (lines.length > rows.length) return ["a page shows a deleted item", details];
    const hasAll = rows.every((row) => lines.includes(row));
    return [hasAll ? "a page has the wrong order" : "a page lacks an item or an edit", details];
  }
}
