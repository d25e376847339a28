// The device of random runs. A driver may have one state for its whole process, so the runs of a process share it.

import { setTimeout as sleep } from "node:timers/promises";
import { generator } from "./generator.mjs";

export const seedsPerDevice = 100;

export class Device {
  #apps = [];
  #state = "active";

  /** @param {number} seed */
  constructor(seed) {
    /** The device stays active after this promise. That is early in a run, because each change could rescue a client that is stuck. */
    this.settled = this.#play(generator(seed));
  }

  /** @param {import("./app.mjs").App} app */
  add(app) {
    this.#apps.push(app);
    app.device(this.#state);
  }

  /** @param {(limit: number) => number} random */
  async #play(random) {
    const states = ["hidden", "frozen", "offline"];
    while (states.length > 0) {
      for (const state of [...states.splice(random(states.length), 1), "active"]) {
        this.#state = state;
        for (const app of this.#apps) app.device(state);
        await sleep(500 + random(2000));
      }
    }
  }
}
