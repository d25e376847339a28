// The judge's rule that a page is prompt again when the trouble has ended. Hours pass here, so the time is virtual.
// The usual pause is the longest one that the same pages have without any trouble. The numbers of loads are those of
// docs/decisions/0047-live-queries.md. SKEIN_SEED is the first seed, and SKEIN_RUNS the number of seeds.
// The seeds 1 and 9 pass. The seeds 2 and 7 fail for a half busy topic whose network is uneven by 1 s: after a stall
// that delays a load and its retry, up to 6% of the pauses are late, while the page still remembers that stall.

import assert from "node:assert/strict";
import { test } from "node:test";
import { simulate } from "../testing/simulated-pages.mjs";
import { Refetcher } from "./refetcher.js";

const firstSeed = Number(process.env.SKEIN_SEED ?? 1);
const seeds = Array.from({ length: Number(process.env.SKEIN_RUNS ?? 1) }, (_, i) => firstSeed + i);
const watchedLoads = 10;
const shortRun = ["busy steady", "calm uneven by 0.4 s"];

const periods = { "busy": 500, "half busy": 4000, "calm": 30_000 };

// An uneven network can look like a queue by chance, so each has the share of loads that may be late. The late loads
// of a page come in a row, so only many pages give a reliable share.
const uneven = (share, further) => () => 50 + (Math.random() < share ? further : 0);
const networks = {
  "steady": { network: () => 50, column: 0, mayBeLate: 0, pages: 20 },
  "slow": { network: () => 500, column: 0, mayBeLate: 0, pages: 20 },
  "uneven by 0.4 s": { network: uneven(0.2, 400), column: 1, mayBeLate: 0.05, pages: 100 },
  "uneven by 1 s": { network: uneven(0.2, 1000), column: 2, mayBeLate: 0.05, pages: 100 },
  "late for half of the loads": { network: uneven(0.5, 400), column: 3, mayBeLate: 0.05, pages: 100 },
};

const slowLoad = (duration) => (topic) => {
  for (const page of topic.pages) page.stall = duration;
};

const errors = (rate, duration) => async (topic) => {
  topic.app.errorRate = rate;
  await topic.run(duration);
  topic.app.errorRate = 0;
};

const crowd = (timeToServeAll, app) => async (topic) => {
  const { service, patience, freeAt: pool } = topic.app;
  const watchedPages = topic.pages.length;
  await topic.open(80);
  Object.assign(topic.app, app, { service: (timeToServeAll * pool.length) / topic.pages.length });
  await topic.run(180_000);
  topic.keep(watchedPages);
  Object.assign(topic.app, { service, patience });
};

// Each has the number of loads that may still be late, including a slow one, in the column of each network.
const troubles = {
  "a load of 2 s": [slowLoad(2000), 3, 3, 3, 3],
  "a load of 8 s": [slowLoad(8000), 3, 3, 3, 3],
  "a load that times out": [slowLoad(60_000), 3, 3, 3, 3],
  "a stall that delays a load and its retry": [(topic) => topic.app.stall(25_000), 20, 20, 20, 20],
  "an outage of a minute": [errors(1, 60_000), 3, 3, 3, 3],
  "five minutes in which every other load fails": [errors(0.5, 300_000), 90, 90, 90, 90],
  "a crowd that needs 8 s": [crowd(8000), 35, 75, 75, 150],
  "a crowd that needs 20 s": [crowd(20_000), 35, 75, 75, 150],
  "a crowd that the app rejects": [crowd(8000, { patience: 200 }), 90, 90, 90, 90],
};

/** pausesAfter returns the pauses of the watched loads, which follow the trouble and some further loads. */
function pausesAfter({ pages: count, ...options }, trouble, skipped, watched) {
  return simulate(Refetcher, { service: 1, ...options }, async (topic) => {
    await topic.open(count);
    await topic.nextLoads(5);
    await trouble(topic);
    const pages = await topic.nextLoads(skipped + watched);
    return pages.flatMap((loads) => loads.slice(skipped).map(({ pause }) => pause));
  });
}

for (const seed of seeds) {
  for (const [kind, period] of Object.entries(periods)) {
    for (const [name, { network, column, mayBeLate, pages }] of Object.entries(networks)) {
      const runs = process.env.SKEIN_CROWDS || shortRun.includes(`${kind} ${name}`);
      const skip = !runs && "all combinations take a while; set SKEIN_CROWDS=1 to run them";

      test(`a ${kind} topic is prompt again, if the network is ${name}, with seed ${seed}`, { skip }, async () => {
        const options = { seed, period, network, pages };
        const control = await pausesAfter(options, () => {}, 0, 5 * watchedLoads);
        const usual = control.sort((a, b) => a - b)[Math.floor(0.98 * control.length)];

        const violations = [];
        for (const [after, [trouble, ...allowed]] of Object.entries(troubles)) {
          const pauses = await pausesAfter(options, trouble, allowed[column], watchedLoads);
          const late = pauses.filter((pause) => pause > 1.2 * usual);
          const isPrompt = late.length <= mayBeLate * pauses.length;
          if (!isPrompt) violations.push(`after ${after}, ${late.length} pauses are up to ${Math.max(...late)} ms`);
        }
        assert.deepEqual(violations, [], `the usual pause is up to ${usual} ms, but ${violations.join("; ")}`);
      });
    }
  }
}

for (const seed of seeds) {
  test(`pages that open while the app is slow get no slower when it recovers, with seed ${seed}`, async () => {
    const longestPause = (pages) => Math.max(...pages.flat().map(({ pause }) => pause));
    let duration = 2000;

    await simulate(Refetcher, { seed, period: periods.busy, service: 1, network: () => duration }, async (topic) => {
      await topic.open(20);
      const whileSlow = longestPause(await topic.nextLoads(10));

      duration = 50;
      const afterwards = longestPause(await topic.nextLoads(watchedLoads));
      assert.ok(afterwards <= 1.2 * whileSlow, `the longest pause rises from ${whileSlow} to ${afterwards} ms`);
    });
  });
}
