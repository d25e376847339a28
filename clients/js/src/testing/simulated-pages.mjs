// Pages of one topic and their app, in virtual time. Unlike those of SimulatedCrowd, loads can overlap with further
// changes, fail and time out.

import { seeded } from "./simulated-crowd.mjs";

let time = Date.now(); // the client's clock must never go back, so all simulations share it

/** Timers has the functions that replace the global ones. */
class Timers {
  #due = new Map(); // the timers of each millisecond
  #times = []; // the keys of #due, latest first

  setTimeout = (action, delay) => {
    const timer = { action };
    const at = time + Math.max(Math.ceil(delay), 1);
    if (!this.#due.has(at)) {
      this.#due.set(at, []);
      this.#times.splice(this.#times.findLastIndex((other) => other > at) + 1, 0, at);
    }
    this.#due.get(at).push(timer);
    return timer;
  };

  clearTimeout = (timer) => {
    if (timer) timer.action = null;
  };

  async pass(milliseconds) {
    const end = time + milliseconds;
    while (this.#times.at(-1) <= end) {
      time = this.#times.pop();
      for (const { action } of this.#due.get(time)) {
        if (action) await action(); // the continuation of a load runs meanwhile
      }
      this.#due.delete(time);
    }
    time = end;
  }
}

/** App serves requests in their order, also those that their callers have given up. */
class App {
  /** The route takes service milliseconds. A request that would wait longer than patience gets a 503. */
  constructor({ service, pool = 4, patience = Infinity }) {
    Object.assign(this, { service, patience, freeAt: Array(pool).fill(0), errorRate: 0 });
  }

  /** wait is how long a request would now wait for a connection. */
  get wait() {
    return Math.max(this.freeAt[0] - time, 0);
  }

  /** request returns the time until the response, or null for an error. */
  request() {
    const { wait } = this;
    if (wait > this.patience || Math.random() < this.errorRate) return null;
    this.freeAt.shift();
    this.freeAt.push(time + wait + this.service);
    return wait + this.service;
  }

  stall(milliseconds) {
    this.freeAt = this.freeAt.map((free) => Math.max(free, time + milliseconds));
  }
}

/** Page has the part of a query that decides when it loads. */
class Page {
  /** Each load that has shown a change, with the pause before it, and the age of the oldest change that it showed. */
  loads = [];
  /** The further time of the next load. */
  stall = 0;
  isOpen = true;
  #changedAt = Infinity;
  #idleSince = 0;
  #running = null;

  constructor(Refetcher, app, network) {
    Object.assign(this, { app, network });
    this.refetcher = new Refetcher({
      name: () => "load",
      refresh: () => Infinity,
      mayLoad: () => (this.isOpen ? "now" : "never"),
      load: () => this.#load(),
      onChange: () => this.refetcher.update(),
      report: () => this.#failed(),
    });
    this.refetcher.request();
    this.refetcher.update();
  }

  changed() {
    this.#changedAt = Math.min(this.#changedAt, time);
    if (this.refetcher.changed()) this.refetcher.update();
  }

  #load() {
    const load = { changedAt: this.#changedAt, pause: time - Math.max(this.#changedAt, this.#idleSince) };
    const response = this.app.request();
    const duration = (response ?? 0) + this.network() + this.stall;
    this.#running = load;
    this.#changedAt = Infinity;
    this.stall = 0;
    return new Promise((resolve, reject) => {
      setTimeout(() => (response === null ? reject({ status: 503 }) : resolve(() => this.#show(load))), duration);
    });
  }

  #show({ changedAt, pause }) {
    this.#idleSince = time;
    const precedesStall = this.stall > 0; // such a load is no part of the recovery
    if (changedAt < Infinity && !precedesStall) this.loads.push({ pause, delay: time - changedAt });
  }

  #failed() {
    this.#idleSince = time;
    this.#changedAt = Math.min(this.#changedAt, this.#running.changedAt);
  }
}

/** Topic has a change in each period. The function network returns the further time of a load. */
class Topic {
  pages = [];

  constructor(timers, Refetcher, { period, network = () => 50, ...app }) {
    Object.assign(this, { timers, Refetcher, period, network, app: new App(app) });
  }

  /** open adds pages, as fast as one connection of the app can serve them. */
  async open(count) {
    for (let i = 0; i < count; i++) {
      this.pages.push(new Page(this.Refetcher, this.app, this.network));
      await this.timers.pass(this.app.service);
    }
    await this.timers.pass(3000);
  }

  /** keep closes all other pages. */
  keep(count) {
    for (const page of this.pages.splice(count)) page.isOpen = false;
  }

  async run(milliseconds) {
    for (let elapsed = 0; elapsed < milliseconds; elapsed += this.period) {
      for (const page of this.pages) page.changed();
      await this.timers.pass(this.period);
    }
  }

  /** waitsDuring runs, and returns the waits that the app's other requests would have, ten for each second. */
  async waitsDuring(milliseconds) {
    const waits = [];
    for (let delay = 0; delay < milliseconds; delay += 100) setTimeout(() => waits.push(this.app.wait), delay);
    await this.run(milliseconds);
    return waits;
  }

  /** takeLoads returns the loads of each page since the previous call. */
  takeLoads() {
    return this.pages.map(({ loads }) => loads.splice(0));
  }

  /** nextLoads runs until each page has had that many further loads, and returns them. */
  async nextLoads(count) {
    this.takeLoads();
    while (this.pages.some(({ loads }) => loads.length < count)) await this.run(this.period);
    return this.takeLoads().map((loads) => loads.slice(0, count));
  }
}

/** simulate passes a Topic to the scenario. It replaces the global clock meanwhile, so calls must not overlap. */
export async function simulate(Refetcher, { seed = 1, ...options }, scenario) {
  const real = { setTimeout, clearTimeout, performance };
  const [{ now }, { random }] = [Date, Math];
  const timers = new Timers();
  time = Math.max(time, Date.now());
  Object.assign(globalThis, { setTimeout: timers.setTimeout, clearTimeout: timers.clearTimeout, performance: null });
  Date.now = () => time;
  Math.random = seeded(seed);

  try {
    return await scenario(new Topic(timers, Refetcher, options));
  } finally {
    Object.assign(globalThis, real);
    Date.now = now;
    Math.random = random;
  }
}
