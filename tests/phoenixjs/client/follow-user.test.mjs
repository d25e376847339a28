// The expected user of follow, against a real edge. tests/clients covers that of SkeinClient.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { follow } from "../../../clients/js/index.js";
import { Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const config = `
sse: true
connect: token
token_secrets: [${keyFile}]
namespaces: [{topics: "feed:*", join: open, push: deny, history: {size: 10}}]
`;
const fleet = new Fleet({ routers: 1, edges: 1, presence: 0, config });
before(() => fleet.start());
after(() => fleet.stop());

test("a stream waits for its user", async (t) => {
  const [topic, seen, errors] = ["feed:1", [], []];
  let user = "ada";
  const note = ({ event, payload }) => seen.push(payload.reason ?? payload.text ?? event);
  const listeners = { "entry": note, "skein:joined": note, "skein:rejected": note, "skein:user": note };
  const feed = follow(`${fleet.edges[0].url}/socket/sse?topic=${topic}`, () => sign({ sub: user }), listeners, {
    expectedUser: "ada",
    onError: ({ name }) => errors.push(name),
  });
  t.after(() => feed.close());
  await eventually("the join", () => seen.length > 0);
  user = "bob";
  await feed.refresh();
  await eventually("the rejection", () => seen.length > 1);
  await fleet.publish(topic, "entry", { text: "meanwhile" });
  user = "ada";
  await eventually("the message", () => seen.includes("meanwhile"), 60_000);
  const changes = seen.filter((each, i) => each !== seen[i - 1]);
  assert.deepEqual(changes, ["skein:joined", "another user", "skein:joined", "meanwhile"]);
  assert.deepEqual(errors, []);
});

test("a load waits for its user", async (t) => {
  const loads = [];
  let [user, rejected, fail] = ["ada", false, null];
  const url = `${fleet.edges[0].url}/socket/sse?topic=feed:loaded`;
  const feed = follow(url, () => sign({ sub: user }), { "skein:rejected": () => (rejected = true) }, {
    expectedUser: "ada",
    onLoad: () => loads.push(user) === 1 && new Promise((_, reject) => (fail = reject)),
    onError: () => {},
  });
  t.after(() => feed.close());
  await eventually("the first load", () => fail !== null);
  user = "bob";
  await feed.refresh();
  await eventually("the rejection", () => rejected);
  fail(new Error("out of order"));
  await sleep(1500); // the pause after a first failure is at most 1 s
  user = "ada";
  await eventually("the second load", () => loads.length > 1, 60_000);
  assert.deepEqual(loads, ["ada", "ada"]);
});

test("a stream is rejected if a proxy drops its expected user", async (t) => {
  const seen = [];
  const note = ({ event, payload }) => seen.push(payload.reason ?? event);
  const url = `${fleet.edges[0].url}/socket/sse?topic=feed:dropped`;
  const feed = follow(url, () => sign({ sub: "bob" }), { "skein:joined": note, "skein:rejected": note }, {
    expectedUser: "ada",
    fetch: (url, init) => fetch(url.replace("_skein_user", "ignored"), init),
  });
  t.after(() => feed.close());
  await eventually("the rejection", () => seen.length > 0);
  assert.equal(seen[0], "user not confirmed");
});
