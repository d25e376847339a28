// Which pages spread their loads.

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { SimulatedCrowd, seeded } from "../testing/simulated-crowd.mjs";
import { LoadSchedule } from "./schedule.js";

beforeEach(() => void (Math.random = seeded(1)));

const crowdOf = (options) => new SimulatedCrowd(LoadSchedule, { period: 60_000, ...options });
const isDelayed = ({ began }) => began > 1210; // the usual spread, on a topic that is hardly busy

for (const [pages, service] of [[200, 100], [1000, 20], [1000, 40]]) {
  test(`${pages} pages stop stalling a route of ${service} ms after three changes`, () => {
    const [first, , , ...later] = crowdOf({ pages, service }).changes(20);
    assert.ok(first.wait > 3000, `${first.wait} ms`);
    assert.deepEqual(later.filter(({ wait, shown }) => wait > 1000 || shown > 2 * first.shown), []);
  });
}

const seeds = Array.from({ length: 30 }, (_, seed) => seed);
// Each has the number of seeds with which the app may still stall, because a disturbance can hide the queue.
const disturbances = {
  "is like the others": [0, {}],
  "takes 0.6 s to reach all pages": [3, { delivery: 600 }],
  "finds the app stalled for 0.3 s": [3, { stall: 300 }],
};
for (const [name, [allowed, disturbance]] of Object.entries(disturbances)) {
  test(`a crowd spreads its loads if the second change ${name}`, (t) => {
    const stalling = seeds.filter((seed) => {
      Math.random = seeded(seed);
      const crowd = crowdOf({ pages: 200, service: 100, period: 15_000 });
      crowd.change();
      crowd.change(disturbance);
      crowd.changes(2);
      return crowd.changes(2).some(({ wait }) => wait > 1000);
    });
    t.diagnostic(`the app stalls with ${stalling.length} of ${seeds.length} seeds`);
    assert.ok(stalling.length <= allowed, `seeds ${stalling}`);
  });
}

test("the pages begin evenly after each change", () => {
  const crowds = Array.from({ length: 1200 }, () => crowdOf({ pages: 1, service: 0 }));
  for (let change = 0; change < 4; change++) {
    const pagesPer200ms = Array(6).fill(0);
    for (const crowd of crowds) pagesPer200ms[Math.floor(crowd.change().began / 200)]++;
    assert.ok(pagesPer200ms.every((pages) => pages > 150 && pages < 250), `${pagesPer200ms}`);
  }
});

test("even the largest crowd begins its loads within 30 s", () => {
  const { began } = crowdOf({ pages: 200, service: 800 }).changes(4).at(-1);
  assert.ok(began > 25_000 && began <= 30_000, `${began} ms`);
});

test("a crowd that the app can serve is not delayed", () => {
  assert.deepEqual(crowdOf({ pages: 200, service: 20 }).changes(20).filter(isDelayed), []);
});

for (const [name, changes, period] of [["25 fast loads", 25, 60_000], ["a long calm", 0, 700_000]]) {
  test(`pages that remain of a crowd are prompt again after ${name}`, () => {
    const crowd = crowdOf({ pages: 1000, service: 20 });
    assert.ok(isDelayed(crowd.changes(4).at(-1)));
    Object.assign(crowd, { pages: crowd.pages.slice(0, 20), period });
    assert.ok(!isDelayed(crowd.changes(changes + 1).at(-1)));
  });
}

test("pages that remain of a crowd are prompt again although their network has become slower", () => {
  const crowd = crowdOf({ pages: 200, service: 100 });
  assert.ok(isDelayed(crowd.changes(4).at(-1)));
  Object.assign(crowd, { pages: crowd.pages.slice(0, 20), network: () => 450 });
  assert.ok(!isDelayed(crowd.changes(51).at(-1)));
});

for (const [pages, service, allowed] of [[200, 100, 900], [500, 160, 1800]]) {
  test(`${pages} pages that stay for hours do not stall a route of ${service} ms again`, () => {
    const later = crowdOf({ pages, service }).changes(200).slice(5);
    assert.deepEqual(later.filter(({ wait }) => wait > allowed), []);
  });
}

// Each has the share of loads that may be delayed, because varying durations can look like a queue by chance.
const networks = {
  "is always slow": [0, () => 3000],
  "is slow, and varies by half a second": [0, () => 2000 + 500 * Math.random()],
  "is slow from the second load on": [0, (load) => (load > 0 ? 2000 : 50)],
  "stalls once": [0, (load) => (load === 3 ? 5000 : 50)],
  "stalls once, and is a little late next": [0, (load) => ({ 3: 8000, 4: 450 })[load] ?? 50],
  "becomes slow": [0.005, (load) => (load > 3 ? 2000 : 50)],
  "varies from 0.1 to 3 s": [0.02, () => 100 + 2900 * Math.random()],
  "stalls at every fifth load": [0.02, () => (Math.random() < 0.2 ? 3000 : 100)],
};
for (const [name, [allowed, durationOf]] of Object.entries(networks)) {
  test(`a lone page stays prompt if its network ${name}`, (t) => {
    const loads = Array.from({ length: 200 }).flatMap(() => {
      let load = 0;
      return crowdOf({ pages: 1, service: 0, network: () => durationOf(load++) }).changes(20);
    });
    const share = loads.filter(isDelayed).length / loads.length;
    t.diagnostic(`${share} of the loads are delayed`);
    assert.ok(share <= allowed, `${share}`);
  });
}
