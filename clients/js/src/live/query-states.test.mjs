// One test for each row of the tables in README.md.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Site, stateOf } from "../testing/scripted-query.mjs";
import { LiveQuery } from "./query.js";

const [, ...sections] = readFileSync(new URL("README.md", import.meta.url), "utf8").split(/^## /m);
const cellsOf = (section) => Array.from(section.matchAll(/^\| (.*) \|$/gm), ([, row]) => row.split(" | ")).slice(1);
const [stateRows, ruleRows] = sections.map(cellsOf);

const reconnectWith = (changes) => (site) => Object.assign(site, changes).drop();
const joinsGet = (reply) => reconnectWith({ rejections: new Map([["project:1", reply]]) });
const outage = reconnectWith({ isDown: true });

const states = {
  "left": (site, query) => query.leave(),
  "disconnected": (site) => site.client.disconnect(),
  "other login": reconnectWith({ user: "bob" }),
  "early": outage,
  "unreachable": outage,
  "unconfirmed": outage,
  "joining": joinsGet(null),
  "settled": joinsGet("not allowed"),
};

for (const [name, , permission] of stateRows) {
  test(`state: ${name}`, async (t) => {
    const reloads = t.mock.method(LiveQuery.prototype, "reload").mock;
    const site = new Site(t, { expectedUser: "ada" });
    site.failure = name === "unreachable" ? new Error("no data") : null;
    const query = site.query("project:1", { loadEarly: name === "early" });
    await site.pass(100);
    states[name](site, query);
    await site.pass(1100);

    const [before, calledAt] = [site.loads.length, Date.now()];
    query.reload(name === "early" ? { load: site.load } : {});
    assert.equal(reloads.calls[0].this.state, name);
    await site.pass(5000);
    const wait = (site.loads[before]?.time ?? Infinity) - calledAt;
    assert.equal(wait, { now: 0, soon: 3000, never: Infinity }[permission]);
  });
}

const loadsGet = (changes) => (site) => Object.assign(site, changes).change(2);
const refusal = loadsGet({ failure: Object.assign(new Error("forbidden"), { status: 403 }) });
const failure = loadsGet({ failure: new Error("failed") });
const hanging = loadsGet({ latency: Infinity });
const nothing = () => {};

// Each step takes 2.5 s. The earlier ones fulfil a later rule, over which the row's own must prevail.
const rules = {
  "The query has left.": ["stale: channel closed", refusal, states.left],
  "The edge has refused the connection.": ["stale: another user", refusal, states["other login"]],
  "The route has refused a load, and none has succeeded since.": ["stale: forbidden", joinsGet("no"), refusal, reload],
  "A topic is rejected or closed.": ["stale: not allowed", failure, joinsGet("not allowed")],
  "The latest load has failed.": ["stale: failed", failure, outage],
  "The connection is not confirmed.": ["stale: not connected", hanging, nothing, outage],
  "The data is older than a gap, a new route or the confirmation of the user.": [
    "stale: catching up", reconnectWith({ epoch: 2, latency: Infinity }),
  ],
  "A topic is joining, or replaying missed messages.": ["stale: catching up", joinsGet(null)],
  "A load has been due for 6 s.": ["stale: catching up", hanging, nothing, nothing],
  "No other rule applies.": ["current", hanging, nothing],
};

function reload(site, query) {
  query.reload();
}

for (const [name, printed] of ruleRows) {
  test(`rule: ${name}`, async (t) => {
    const [expected, ...steps] = rules[name];
    const site = new Site(t, { expectedUser: "ada" });
    const query = site.query();
    await site.pass(100);
    for (const step of steps) {
      step(site, query);
      await site.pass(2500);
    }
    assert.equal(stateOf(query), expected);
    assert.ok(expected.startsWith(printed.split("`")[1]), printed);
  });
}

test("the tables of the README have exactly these rows", () => {
  const names = [stateRows, ruleRows].map((rows) => rows.map(([name]) => name));
  assert.deepEqual(names, [Object.keys(states), Object.keys(rules)]);
});
