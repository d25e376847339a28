// Pages of one topic and their app, without any clock. Each change comes after the loads of the previous one.

import { createHash } from "node:crypto";

/** seeded returns a replacement for Math.random. */
export function seeded(seed) {
  let state = 1 + (createHash("sha256").update(String(seed)).digest().readUInt32BE() >>> 2);
  return () => (state = (state * 48271) % 0x7fffffff) / 0x7fffffff;
}

/** SimulatedCrowd has an app that serves requests in their order, with a pool of connections. */
export class SimulatedCrowd {
  time = 0;

  /** The route takes service milliseconds, and network returns the further time of a load. */
  constructor(LoadSchedule, { pages, service, pool = 4, period = 15_000, network = () => 50 }) {
    Object.assign(this, { service, pool, period, network });
    this.pages = Array.from({ length: pages }, () => new LoadSchedule());
    for (const page of this.pages) {
      page.began(0);
      page.succeeded(0, service + network());
    }
  }

  /**
   * change returns the longest wait for a connection, when the last load began, and when all pages had the change.
   * The change reaches the pages one after the other within delivery, and the app serves nothing during stall.
   */
  change({ delivery = 0, stall = 0 } = {}) {
    const time = (this.time += this.period);
    for (const [i, page] of this.pages.entries()) page.changed(time + (delivery * i) / this.pages.length);
    const loads = this.pages.map((page) => ({ page, start: page.dueAt(Infinity) })).sort((a, b) => a.start - b.start);

    const freeAt = Array(this.pool).fill(time + stall);
    const result = { wait: 0, began: loads.at(-1).start - time, shown: 0 };
    for (const { page, start } of loads) {
      freeAt.push(Math.max(freeAt.shift(), start) + this.service);
      const end = freeAt.at(-1) + this.network();
      page.began(start);
      page.succeeded(end, end - start);
      result.wait = Math.max(result.wait, freeAt[0] - start);
      result.shown = Math.max(result.shown, end - time);
    }
    return result;
  }

  changes(count) {
    return Array.from({ length: count }, () => this.change());
  }
}
