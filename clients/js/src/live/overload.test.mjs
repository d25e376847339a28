// Crowds that stay, and apps whose overload is hard to recognize. The time is virtual.

import assert from "node:assert/strict";
import { test } from "node:test";
import { simulate } from "../testing/simulated-pages.mjs";
import { Refetcher } from "./refetcher.js";

const minute = 60_000;
const averageOf = (values) => values.reduce((sum, value) => sum + value) / values.length;

const caches = [[0.5, 200, 2000], [0.8, 125, 1100], [0.8, 500, 9000], [0.95, 300, 945]];
for (const [hitRate, service, allowed] of caches) {
  test(`a crowd backs off although a cache serves ${100 * hitRate}% of its loads of ${service} ms`, async () => {
    const waits = await simulate(Refetcher, { period: 500, pool: 1, service }, async (topic) => {
      await topic.open(200);
      const requestFromApp = topic.app.request.bind(topic.app);
      topic.app.request = () => (Math.random() < hitRate ? 0 : requestFromApp());

      await topic.run(5 * minute);
      return topic.waitsDuring(5 * minute);
    });

    assert.ok(averageOf(waits) < allowed, `other requests wait ${averageOf(waits)} ms`);
  });
}

/** typicalWait returns the median over five seeds, because such an app stays overloaded with a few of them. */
async function typicalWait(serviceAt, warmUp) {
  const averages = [];
  for (let seed = 1; seed <= 5; seed++) {
    await simulate(Refetcher, { seed, period: 30_000, pool: 1, service: serviceAt(0) }, async (topic) => {
      await topic.open(200);
      const requestFromApp = topic.app.request.bind(topic.app);
      topic.app.request = () => {
        topic.app.service = serviceAt(topic.app.wait);
        return requestFromApp();
      };

      await topic.run(warmUp);
      averages.push(averageOf(await topic.waitsDuring(warmUp)));
    });
  }
  return averages.sort((a, b) => a - b)[2];
}

test("a crowd relieves an app that slows down as its queue grows", async () => {
  const wait = await typicalWait((queue) => 40 * (1 + Math.min(queue / 5000, 3)), 5 * minute);
  assert.ok(wait < 600, `other requests wait ${wait} ms`);
});

test("a crowd relieves an app that needs two thirds of its time for it", async () => {
  const wait = await typicalWait(() => 100, 10 * minute);
  assert.ok(wait < 1350, `other requests wait ${wait} ms`);
});

test("an app that sheds load rejects few loads of a crowd", async () => {
  const responses = [];
  await simulate(Refetcher, { period: 500, pool: 1, service: 15, patience: 200 }, async (topic) => {
    await topic.open(200);
    await topic.run(3 * minute);
    const requestFromApp = topic.app.request.bind(topic.app);
    topic.app.request = () => {
      responses.push(requestFromApp());
      return responses.at(-1);
    };
    await topic.run(5 * minute);
  });

  const rejected = responses.filter((response) => response === null).length;
  assert.ok(rejected < 0.014 * responses.length, `${rejected} of ${responses.length} loads are rejected`);
});
