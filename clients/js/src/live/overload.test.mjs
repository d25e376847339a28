// Crowds on a busy topic whose loads are often fast although the overload has not ended. The time is virtual.

import assert from "node:assert/strict";
import { test } from "node:test";
import { simulate } from "../testing/simulated-pages.mjs";
import { Refetcher } from "./refetcher.js";

const minute = 60_000;
const averageOf = (values) => values.reduce((sum, value) => sum + value) / values.length;

for (const [hitRate, service, allowed] of [[0.5, 200, 2000], [0.8, 125, 1500]]) {
  test(`a crowd backs off although a cache serves ${100 * hitRate}% of its loads`, async () => {
    const waits = await simulate(Refetcher, { period: 500, pool: 1, service }, async (topic) => {
      await topic.open(200);
      const requestFromApp = topic.app.request.bind(topic.app);
      topic.app.request = () => (Math.random() < hitRate ? 0 : requestFromApp());

      await topic.run(3 * minute);
      return topic.waitsDuring(3 * minute);
    });

    assert.ok(averageOf(waits) < allowed, `other requests wait ${averageOf(waits)} ms`);
  });
}
