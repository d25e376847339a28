// One run of a scenario: its apps, its topics, and its waits.

import { setTimeout as sleep } from "node:timers/promises";
import { App } from "./app.mjs";
import { Driver } from "./driver.mjs";
import { Network } from "./network.mjs";

let topics = 0;

export class Scene {
  #apps = [];
  #drivers = [];

  /** patience returns the milliseconds after which a wait with this description fails. With shared, channels can have several screens. */
  constructor({ stage, driver, patience, shared = false, log = () => {} }) {
    Object.assign(this, { stage, driver, patience, shared, log });
  }

  /** topic returns a topic of a namespace that no other scene uses. */
  topic(namespace) {
    return `${namespace}:${++topics}`;
  }

  /** create returns an app that is not connected. */
  async create(options = {}) {
    const network = await new Network(() => this.stage.edge(), this.log).start();
    this.#apps.push(new App(this, network, options));
    return this.#apps.at(-1);
  }

  /** onDevice returns an app in a process of its own, because the state of a device can affect a whole process. */
  async onDevice(options) {
    const driver = new Driver(this.driver.command, this.log);
    this.#drivers.push(driver);
    return this.create({ driver: await driver.start(), ...options });
  }

  /** start returns an app that has joined the topics. */
  async start(topics, options) {
    const app = await this.create(options);
    app.connect();
    return app.join(...[topics].flat());
  }

  async until(what, condition) {
    const patience = this.patience(what);
    // Long waits check less often, or hundreds of them would starve the backend, which shares this process.
    for (let pause = 25, end = performance.now() + patience; !condition(); await sleep(Math.min((pause *= 1.1), 250))) {
      const failure = this.#apps.find(({ driver }) => driver.failure)?.driver.failure;
      if (failure) throw failure;
      if (performance.now() > end) throw new Error(`${what}, but that did not happen in ${patience / 1000} s`);
    }
  }

  async play(scenario, ...args) {
    this.shared ||= featuresOf(scenario).includes("screens");
    try {
      return await scenario(this, ...args);
    } finally {
      for (const app of this.#apps) {
        app.disconnect();
        app.network.stop();
      }
      await Promise.all(this.#drivers.map((driver) => driver.kill()));
    }
  }
}

/** gate returns a promise with a function open, which resolves it. */
export function gate() {
  let open;
  return Object.assign(new Promise((resolve) => (open = resolve)), { open });
}

export const featuresOf = (scenario) => scenario.features ?? [];

/** needs marks a scenario for clients with an optional feature. */
export const needs = (feature, scenario) => Object.assign(scenario, { features: [feature, ...featuresOf(scenario)] });

/** allNeed marks each scenario of a group. */
export const allNeed = (feature, group) => Object.fromEntries(Object.entries(group).map(([name, scenario]) => [name, needs(feature, scenario)]));

/** failing returns a callback that throws at its first calls, and then does what next does. */
export const failing = (count, next = () => null) => (...args) => {
  if (count-- > 0) throw new Error("out of order");
  return next(...args);
};
