// The judge runs an app of the manual through random actions and faults, in a real browser. It checks that:
//
//  1. While nothing fails, messages alone make each page equal to the database, normally within two seconds.
//  2. Whatever fails, a visible page that refreshes is right within about a minute, or says that it is stale.
//  3. After the last fault, each page becomes current and equal to the database, in content and order.
//  4. A page says so while it lacks its load, or can know that it is disconnected. A hidden query does not load.
//  5. No page receives or sends under a login that has ended.
//  6. No exception escapes from the client or from phoenix.js.
//
// The seventh rule is that a page is prompt again when the trouble has ended. It needs crowds and hours, so
// clients/js/src/live/recovery.test.mjs checks it in virtual time.
//
// Each seed has tabs that pass the client a URL, a Socket of phoenix.js with a WebSocket, and one with long-poll.
// A seed repeats the actions, but not their timing. SKEIN_SEED is the first seed and SKEIN_SEEDS their number,
// SKEIN_APP and SKEIN_BROWSER choose from the lists below, and SKEIN_PATIENCE shortens the wait for a wrong page.
// Pages refresh every three seconds, or with SKEIN_REFRESH=default as seldom as in the manual.
// SKEIN_CLIENT names another index.js for the pages, such as that of a release.

import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { browsers } from "./browsers.mjs";
import { Guide } from "./guide.mjs";
import { OldGuide } from "./old-guide.mjs";
import { OldTracker } from "./old-tracker.mjs";
import { Tracker } from "./tracker.mjs";
import { World } from "./world.mjs";

const { SKEIN_APP = "guide,tracker", SKEIN_BROWSER = "chromium", SKEIN_SEED = 1, SKEIN_SEEDS = 1 } = process.env;
const apps = { "guide": Guide, "tracker": Tracker, "0.9.0": OldGuide, "0.10.0": OldTracker };
const seeds = Array.from({ length: Number(SKEIN_SEEDS) }, (_, i) => Number(SKEIN_SEED) + i);
const refresh = process.env.SKEIN_REFRESH ? ` SKEIN_REFRESH=${process.env.SKEIN_REFRESH}` : "";
const names = SKEIN_APP.split(",");
const tearDowns = await Promise.all(names.map((name) => apps[name].setUp?.()));
const tearDown = () => Promise.all(tearDowns.map((stop) => stop?.()));
const browser = await browsers[SKEIN_BROWSER]().catch(async (error) => {
  await tearDown();
  throw error;
});

describe(SKEIN_BROWSER, { concurrency: browser.concurrency }, () => {
  after(() => Promise.all([browser.stop(), tearDown()]));

  for (const [name, seed] of names.flatMap((name) => seeds.map((seed) => [name, seed]))) {
    test(`${name}, seed ${seed}`, async (t) => {
      const [world, session] = [new World(seed, new apps[name]()), await browser.session()];
      t.after(session.close);
      await world.run(session.open).catch((error) => world.report("the run has failed:", undefined, error.stack));
      for (const line of [world.delays, ...world.violations.keys()]) t.diagnostic(`seed ${seed}: ${line}`);
      const settings = `SKEIN_APP=${name} SKEIN_BROWSER=${SKEIN_BROWSER} SKEIN_SEED=${seed}${refresh}`;
      const repeat = `${settings} node --test judge/judge.test.mjs`;
      assert.ok(world.violations.size === 0, [repeat, ...world.violations.values()].join("\n"));
    });
  }
});
