// A random run of one app: its users change, its screens open and close, and its callbacks, its store and its network fail.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { issue } from "./app.mjs";
import { Device } from "./device.mjs";
import { generator } from "./generator.mjs";
import { Ledger } from "./ledger.mjs";
import { gate, needs } from "./scene.mjs";

// Each phase has its number of steps, and the weights of its actions. A load makes up for lost messages, so the last phase has no gaps that cause one.
const phases = [
  [80, { send: 10, sendPoison: 1, publish: 10, open: 4, close: 5, trouble: 6, disturb: 2, repair: 6, logIn: 2, restart: 1, switchSession: 3 }],
  [20, { publish: 2, open: 1, trouble: 3 }],
];

/**
 * lacksIndex reports whether the store has not taken the index entry that the client wrote before a message, nor a
 * later one. Such an entry names the topic, and has no message.
 * @param {{ id: string, topic: string, app: import("./app.mjs").App }} message
 */
function lacksIndex({ id, topic, app }) {
  const writes = app.all("store");
  const isEntry = ({ value }) => value?.includes(topic) && !value.includes("sent-");
  const own = writes.findIndex(({ value }) => value?.includes(id));
  const before = writes.findLastIndex((write, n) => n < own && isEntry(write));
  return before >= 0 && !writes.slice(before).some((write) => isEntry(write) && write.succeeded);
}

/**
 * mayStrand is the specification's only exception for a message that is in the store when its app ends: the client has
 * not confirmed it, and its entry in the index is not written yet.
 * @param {{ id: string, topic: string, app: import("./app.mjs").App }} message
 */
function mayStrand(message) {
  return lacksIndex(message) && !message.app.all("stored").some(({ id }) => id === message.id);
}

class Run {
  /** @type {import("./app.mjs").App[]} each start of the app */
  apps = [];
  /** @type {import("./screen.mjs").Screen[]} those that are open */
  screens = [];
  /** @type {{ id: string, topic: string, user: string, app: object, mayFail?: boolean, mayStrand?: boolean, isDoomed?: boolean }[]} */
  sent = [];
  /** @type {{ user: string, app: object, from: number, to?: number }[]} the events that certainly went to one user */
  logins = [];
  /** @type {Map<string, () => unknown>} what the next call of a callback does */
  troubles = new Map();
  published = 0;
  /** @type {string | null} the user whose cookie or token the device has instead of that of the app */
  intruder = null;
  switches = 0;

  /** @param {import("./scene.mjs").Scene} scene @param {number} seed @param {Device} device */
  constructor(scene, seed, device) {
    Object.assign(this, { scene, device, random: generator(seed) });
    this.users = [scene.topic("ada"), scene.topic("bob")];
    this.ledgers = new Map([scene.topic("chat"), scene.topic("brief")].map((topic) => [topic, new Ledger(scene.stage, topic)]));
    this.named = this.random(3) > 0;
    // Two runs of three have an expected user. Only their session can change without a word to the client.
    this.expects = scene.driver.features.includes("users") && seed % 3 > 0;
    this.cookies = this.expects && seed % 3 === 2;
  }

  get app() {
    return this.apps.at(-1);
  }

  /** @type {<T>(items: Iterable<T>) => T} */
  pick([...items]) {
    return items[this.random(items.length)];
  }

  /** @param {string} callback */
  async work(callback) {
    const trouble = this.troubles.get(callback);
    this.troubles.delete(callback);
    await trouble?.();
  }

  /** @param {string} user @param {Record<string, string> | null} store */
  async start(user, store) {
    const { expects, cookies } = this;
    const login = { user, named: this.named && !expects, expects, cookies };
    const app = await this.scene.create({ ...login, store, ask_store: true, throwing: this.random(2) === 0, heartbeat: 5000 });
    app.token = () => this.work("token").then(() => issue(this.intruder ?? app.user));
    if (cookies) app.network.cookie = () => this.intruder ?? app.user;
    app.write = (write) => this.work("store").then(() => void (write.succeeded = true));
    app.stuck = (id) => this.unblock(app, id);
    app.inherited = JSON.stringify(store);
    this.apps.push(app);
    this.logins.push({ app, user, from: 0 });
    this.device.add(app);
    app.connect();
  }

  /** restart keeps the store as a kill leaves it. Users may share a store across starts only if the app names them. */
  async restart() {
    if (!this.named && !this.expects) return;
    const { app } = this;
    const store = app.store && { ...app.store };
    for (const message of this.sent) if (message.app === app) message.mayStrand = mayStrand(message);
    app.network.disconnect();
    app.do("close");
    this.screens = [];
    await this.start(this.pick(this.users), store);
  }

  /** switchSession is a login in another tab, which a new connection or a renewal can then meet. */
  switchSession() {
    if (!this.expects) return;
    this.intruder = this.users.find((user) => user !== this.app.user);
    this.switches++;
    return this.pick([() => {}, () => this.app.network.cut(), () => this.app.do("refresh"), () => this.disturb()])();
  }

  async logIn() {
    if (this.expects) return this.random(2) === 0 ? this.restart() : this.app.logIn(this.app.user);
    const [{ app }, user] = [this, this.pick(this.users)];
    for (const message of this.sent) message.mayFail ||= message.user !== user || !this.named;
    this.logins.at(-1).to = app.events.length;
    app.logIn(user);
    await app.caughtUp();
    this.logins.push({ app, user, from: app.events.length });
  }

  open(ledger = this.pick(this.ledgers.values())) {
    const screen = this.app.screen(ledger.topic, { ask: true });
    ledger.serve(screen, (callback) => this.work(callback));
    this.screens.push(screen);
    return screen;
  }

  close() {
    this.screens.splice(this.random(this.screens.length), 1)[0]?.leave();
  }

  send(screen = this.pick(this.screens) ?? this.open()) {
    const { app } = this;
    const id = `sent-${this.sent.length}.`;
    this.sent.push({ id, topic: screen.topic, app, user: app.user });
    screen.send(id);
  }

  /** sendPoison sends a message that blocks its topic until the client reports it. A doomed one fails for ever. */
  sendPoison() {
    this.send();
    if (!this.scene.driver.features.includes("status")) return;
    const message = this.sent.at(-1);
    message.isDoomed = this.random(2) === 0;
    this.ledgers.get(message.topic).failing.add(message.id);
  }

  /** @param {import("./app.mjs").App} app @param {string} id of a message that keeps failing */
  unblock(app, id) {
    const { topic, isDoomed } = this.sent.find((message) => message.id === id);
    if (isDoomed) app.do("cancel", { id });
    else this.ledgers.get(topic).failing.delete(id);
  }

  publish(ledger = this.pick(this.ledgers.values())) {
    return ledger.add(`published-${this.published++}.`);
  }

  trouble() {
    const [callback, time] = [this.pick(["token", "load", "listener", "store"]), this.random(2000)];
    const [fail, wait] = [() => assert.fail("out of order"), () => sleep(time)];
    const hang = callback === "token" || callback === "load" ? gate : wait; // the client cannot repeat the other calls
    this.troubles.set(callback, this.pick([fail, fail, fail, wait, wait, hang]));
  }

  disturb() {
    const { network, user } = this.app;
    const kick = () => this.scene.stage.call("disconnect", { user });
    return this.pick([() => network.disconnect(), () => (network.deaf = true), () => network.silence(), () => network.cut(), kick])();
  }

  repair() {
    const { network } = this.app;
    this.intruder = null;
    if (network.offline || network.deaf) network.restore();
  }

  /** @returns {Record<string, string[]>} the messages that are still due */
  pending() {
    return {
      lost: this.screens.flatMap((screen) => this.ledgers.get(screen.topic).missingIn(screen).map((id) => `${id} in ${screen.name}`)),
      unloaded: this.screens.filter((screen) => this.scene.driver.features.includes("status") && !screen.all("loaded").at(-1)?.loaded).map(({ name }) => name),
      stranded: this.expects ? this.stranded() : [],
      unsettled: this.sent.filter(({ app, id }) => app === this.app && !app.outcomes.has(id)).map(({ id }) => id),
    };
  }

  /** @returns {string[]} the messages of the current user that earlier starts have stored, and that are still due */
  stranded() {
    const { app } = this;
    const arrived = [...this.ledgers.values()].flatMap(({ ids }) => ids);
    const stored = this.sent.filter(({ id, mayStrand, isDoomed }) => app.inherited.includes(id) && !mayStrand && !isDoomed);
    return stored.filter(({ id, user }) => user === app.user && !arrived.includes(id)).map(({ id }) => id);
  }

  /** @returns {Record<string, string[]>} what no wait can correct */
  faults() {
    const ledgers = [...this.ledgers.values()];
    // A store that has failed to remove a message can bring a second result.
    const result = ({ app, id }) => app.events.find((event) => event.id === id && /^(sent|failed)$/.test(event.event));
    const where = (condition) => this.sent.filter(condition).map(({ id }) => id);
    const keys = (id) => new Set(this.apps.flatMap(({ network }) => network.pushes(id)).map(({ ref }) => ref.split(";key=")[1]));
    const confirmed = where((message) => result(message)?.event === "sent");
    const isExcused = (message) => message.app !== this.app || message.isDoomed || (message.mayFail && result(message).reason === "user changed");
    return {
      failed: where((message) => result(message)?.event === "failed" && !isExcused(message)),
      dropped: confirmed.filter((id) => !ledgers.some(({ ids }) => ids.includes(id))),
      twice: [...where(({ id }) => keys(id).size > 1), ...ledgers.flatMap((ledger) => ledger.disordered())],
      swapped: ledgers.flatMap(({ ids }) => ids.filter((id) => confirmed.includes(id)).filter((id, n, all) => confirmed.indexOf(id) < confirmed.indexOf(all[n - 1]))),
      foreign: [...this.foreignMessages(), ...this.foreignCursors()],
    };
  }

  /** @returns {string[]} the messages that another user has sent or seen */
  foreignMessages() {
    const calls = this.scene.stage.calls.filter(({ topic }) => this.ledgers.has(topic));
    const shown = this.logins.flatMap(({ app, user, from, to }) => app.events.slice(from, to).filter(({ event }) => event === "restored").map(({ id }) => ({ id, user })));
    return [...calls, ...shown].filter(({ id, user }) => this.sent.some((message) => message.id === id && message.user !== user)).map(({ id }) => id);
  }

  /** @returns {string[]} the cursors of joins that only another user has received, if the client has used these joins */
  foreignCursors() {
    const received = this.apps.flatMap(({ network }) => network.received);
    // A join can precede the frame that names the user. The client must then replace it.
    const isUsed = (join, { written }) => written.some(({ event, joinRef }) => event === "message" && joinRef === join.ref);
    const joins = this.apps.flatMap(({ network }) => network.written.filter((frame) => frame.payload._skein?.since && isUsed(frame, network)));
    return joins.filter((join) => {
      const sources = received.filter(({ at, ref, payload }) => at < join.at && [ref, payload.response?._skein?.cursor].includes(join.payload._skein.since));
      return sources.length > 0 && sources.every(({ user }) => user !== join.user);
    }).map(({ payload }) => payload._skein.since);
  }

  /** settle ends all faults. The client then has to connect and catch up without a call of the app. */
  async settle() {
    await this.device.settled;
    this.troubles.clear();
    this.repair();
    const { app } = this;
    const before = app.network.received.length;
    await this.scene.until("the client must be connected, or connect by itself", () => app.network.received.length > before);
    for (const ledger of this.ledgers.values()) this.send(this.screens.find(({ topic }) => topic === ledger.topic) ?? this.open(ledger));
    await this.scene.until("all messages must arrive", () => Object.values(this.pending()).flat().length === 0);
  }

  async playPhases() {
    for (const [steps, weights] of phases) {
      const actions = Object.entries(weights).flatMap(([action, weight]) => Array(weight).fill(action));
      for (let step = 0; step < steps; step++) {
        await this[this.pick(actions)]();
        if (this.random(2) === 0) await sleep(this.random(1000));
      }
      await this.settle();
    }
  }

  async play() {
    await this.start(this.users[0], this.random(4) > 0 && this.scene.driver.features.includes("store") ? {} : null);
    const error = await this.playPhases().catch((cause) => cause);
    const found = Object.entries({ ...this.pending(), ...this.faults() }).filter(([, ids]) => ids.length > 0).map(([name, ids]) => `${name}: ${ids.join(", ")}`);
    if (error) found.unshift(error.message);
    if (found.length > 0) throw new Error(found.join("\n"));
    const count = (kind) => this.apps.flatMap((app) => app.all(kind)).length;
    const stuck = this.apps.flatMap((app) => app.all("error")).filter((event) => event.stuck).length;
    return JSON.stringify({ sent: this.sent.length, received: count("message"), loads: count("load"), restored: count("restored"), stuck, logins: this.logins.length, switches: this.switches });
  }
}

/** randomApp plays one run, and returns what it has done as text. */
export const randomApp = needs("app", needs("screens", (scene, seed, device = new Device(seed)) => new Run(scene, seed, device).play()));
