// The judge runs an app of the manual through random actions and faults, in a real browser. It checks three things:
//
//  1. After the last fault, each page comes to equal the database, in content and order.
//  2. A page says so while it lacks its load, or can know that it is disconnected.
//  3. No page receives or sends under a login that has ended.
//
// A seed repeats the actions, but not their timing. SKEIN_SEED is the first seed and SKEIN_SEEDS their number,
// SKEIN_APP and SKEIN_BROWSER choose from the lists below, and SKEIN_PATIENCE shortens the wait for a wrong page.

import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { browsers } from "./judge/browsers.mjs";
import { Guide } from "./judge/guide.mjs";
import { OldGuide } from "./judge/old-guide.mjs";
import { Table } from "./judge/table.mjs";
import { World } from "./judge/world.mjs";

const { SKEIN_APP = "guide", SKEIN_BROWSER = "chromium", SKEIN_SEED = 1, SKEIN_SEEDS = 1 } = process.env;
const App = { "guide": Guide, "table": Table, "0.9.0": OldGuide }[SKEIN_APP];
const tearDown = await App.setUp?.();
const browser = await browsers[SKEIN_BROWSER]();

describe(`${SKEIN_APP} in ${SKEIN_BROWSER}`, { concurrency: browser.concurrency }, () => {
  after(() => Promise.all([browser.stop(), tearDown?.()]));

  for (let seed = Number(SKEIN_SEED); seed < Number(SKEIN_SEED) + Number(SKEIN_SEEDS); seed++) {
    test(`seed ${seed}`, async (t) => {
      const [world, session] = [new World(seed, new App()), await browser.session()];
      t.after(session.close);
      await world.run(session.open).catch((error) => world.report("the run has failed:", undefined, error.stack));
      for (const kind of world.violations.keys()) t.diagnostic(`seed ${seed}: ${kind}`);
      const settings = `SKEIN_APP=${SKEIN_APP} SKEIN_BROWSER=${SKEIN_BROWSER} SKEIN_SEED=${seed}`;
      const repeat = `${settings} node --test judge.test.mjs`;
      assert.ok(world.violations.size === 0, [repeat, ...world.violations.values()].join("\n"));
    });
  }
});
