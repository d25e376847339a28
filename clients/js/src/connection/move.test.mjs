// The attempts to connect after a move. A bare close with 1012 has the pause that all moves had in 0.13.0.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Site } from "../testing/scripted-query.mjs";

const step = 10;
const announced = (site) => site.move();
const bare = (site) => site.drop(1012, "drain");

/** connected returns a site whose pauses are 80% of their limits. It counts the requests for a token. */
async function connected(t) {
  t.mock.method(Math, "random", () => 0.8);
  const counts = { tokens: 0 };
  const site = Object.assign(new Site(t, { getToken: () => `token ${++counts.tokens}` }), { counts });
  await site.pass(1000);
  site.counts.tokens = 0;
  return site;
}

/** attemptsAfter returns the milliseconds from an end to each attempt. One without a pause has 0. */
async function attemptsAfter(site, end, milliseconds) {
  const began = Date.now();
  site.attempts.length = 0;
  end(site);
  await site.pass(milliseconds, step);
  return site.attempts.map((time) => (time - began <= step ? 0 : time - began));
}

test("an announced move has no pause, no error and no request for a token", async (t) => {
  const site = await connected(t);
  const room = site.client.join("room:1");
  await site.pass(0);
  assert.deepEqual(await attemptsAfter(site, announced, step), [0]);
  assert.deepEqual([room.state, site.counts.tokens, site.errors], ["joined", 0, []]);
});

for (const [code, reason] of [[1006, ""], [1012, ""], [1012, "drain"], [1012, "unavailable"], [1013, ""]]) {
  test(`a close with ${code} and "${reason}" keeps its pause`, async (t) => {
    const site = await connected(t);
    assert.deepEqual(await attemptsAfter(site, () => site.drop(code, reason), 2000), [800]);
  });
}

test("a broadcast with the name of the announcement moves nobody", async (t) => {
  const site = await connected(t);
  site.client.join("room:1");
  await site.pass(0);
  assert.deepEqual(await attemptsAfter(site, () => site.publish("room:1", "skein:move"), 2000), []);
});

test("moves that follow each other keep their pauses, until five seconds have passed", async (t) => {
  const site = await connected(t);
  const pauses = [];
  for (const stay of [4000, 4000, 4000, 6000, 1000]) pauses.push(...(await attemptsAfter(site, announced, stay)));
  assert.deepEqual(pauses, [0, 800, 800, 800, 0]);
});

test("after a failed immediate attempt, all later attempts and tokens are those of a bare close", async (t) => {
  const outcomes = [];
  for (const end of [announced, bare]) {
    const site = Object.assign(await connected(t), { isDown: true });
    outcomes.push([await attemptsAfter(site, end, 15_000), site.counts.tokens]);
    await site.end();
  }
  assert.deepEqual(outcomes, [[[0, 800, 2400, 5600, 12_000], 3], [[800, 2400, 5600, 12_000], 3]]);
});

test("a refusal of the immediate attempt counts as a failure", async (t) => {
  const site = new Site(t, { expectedUser: "ada" });
  t.mock.method(Math, "random", () => 0.8);
  await site.pass(0);
  site.user = "bob";
  assert.deepEqual(await attemptsAfter(site, announced, 2000), [0, step + 1600]);
});

/** loadsOfACrowd moves 400 pages within 0.4 s, and returns their loads in each quarter of a second. */
async function loadsOfACrowd(t, end, hasHistory) {
  let state = 1;
  t.mock.method(Math, "random", () => (state = (state * 48271) % 0x7fffffff) / 0x7fffffff);
  const sites = Array.from({ length: 400 }, () => Object.assign(new Site(t), { hasHistory }));
  const queries = sites.map((site) => site.query());
  await sites[0].pass(10_000, 1000);

  const began = Date.now();
  for (const [i, site] of sites.entries()) {
    site.loads.length = 0;
    end(site);
    if (i % step === 0) await site.tick(step);
  }
  await sites[0].pass(3000, step);
  assert.ok(queries.every(({ status }) => status === "current"));

  const quarters = Array(14).fill(0);
  for (const { time } of sites.flatMap(({ loads }) => loads)) quarters[Math.floor((time - began) / 250)]++;
  await Promise.all(sites.map((site) => site.end()));
  return quarters;
}

test("a crowd of queries with a history loads nothing after a move", async (t) => {
  assert.equal(Math.max(...(await loadsOfACrowd(t, announced, true))), 0);
});

test("a crowd of queries without a history loads as often and as evenly as after a bare close", async (t) => {
  const moved = await loadsOfACrowd(t, announced, false);
  const closed = await loadsOfACrowd(t, bare, false);
  const sum = (quarters) => quarters.reduce((a, b) => a + b);
  const middle = (quarters) => sum(quarters.map((loads, i) => loads * i)) / sum(quarters);
  const shown = `${moved} beside ${closed}`;
  assert.deepEqual([sum(moved), sum(closed)], [400, 400]);
  assert.ok(Math.max(...moved) <= 1.1 * Math.max(...closed), shown);
  assert.ok(Math.abs(middle(moved) - middle(closed)) < 0.5, shown);
});
