// What a subscription of clients/node reports, with scripted routers.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { subscribe } from "../../../clients/node/subscribe.js";

const subscribed = (continued) => ({ subscribed: { router: "r", continued }, resumeToken: "t" });
const failed = (code) => ({ error: Object.assign(new Error(code), { code }) });
const moving = { moving: {}, resumeToken: "t" };
const last = { message: { topic: "a", cursor: "" }, resumeToken: "t" };
const gone = failed("UNAVAILABLE");

/** play runs one stream after the other until a message arrives. A stream without an error falls silent. */
async function play(streams, { since, events = [], requests = [], extra } = {}) {
  const routers = {
    count: 1,
    closing: new AbortController().signal,
    current: () => ({ address: "r:1", failover() {} }),
    async *receive(_router, _method, request, signal) {
      const responses = streams[requests.push(request) - 1];
      yield* responses;
      if (responses.at(-1).error) return;
      await once(signal, "abort");
      yield failed("CANCELLED");
    },
  };
  const onInterrupted = ({ code }) => events.push(code);
  const onSubscribed = () => events.push("on");
  for await (const message of subscribe(routers, { since, onInterrupted, onSubscribed }, extra)) {
    if (message === last.message) break;
  }
  return events.join(" ");
}

for (const [name, streams, want] of [
  ["a planned stop", [[subscribed(false), moving, gone], [gone], [subscribed(true), last]], "on on"],
  ["a stop whose announcement is lost", [[subscribed(false), gone], [subscribed(true), last]], "on on"],
  ["a move that fails", [[subscribed(false), moving, gone], [subscribed(false), last]], "on UNAVAILABLE on"],
  ["a crash", [[subscribed(false), gone], [gone], [subscribed(false), last]], "on UNAVAILABLE UNAVAILABLE on"],
  ["a loss in a move", [[subscribed(false), moving, failed("ABORTED")], [subscribed(false), last]], "on ABORTED on"],
]) {
  test(`interruptions after ${name}`, async () => assert.equal(await play(streams), want));
}

test("the next request has the last token, and the last cursor of the history", async () => {
  const requests = [];
  const message = (cursor, resumeToken) => ({ message: { topic: "a", cursor }, resumeToken });
  const first = [subscribed(false), message("c1", "t1"), message("", "t2"), gone];
  await play([first, [subscribed(true), last]], { since: { a: "" }, requests });
  assert.deepEqual(requests[1], { topics: [{ pattern: "a", since: "c1" }], resumeToken: "t2" });
});

test("a stream without heartbeats ends after 15 s", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const events = [];
  const played = play([[subscribed(false)], [subscribed(false), last]], { events });
  await turn();
  t.mock.timers.tick(14_000);
  await turn();
  assert.deepEqual(events, ["on"]);
  t.mock.timers.tick(2000);
  assert.equal(await played, "on UNAVAILABLE on");
});

test("failureTimeout extends that time, also after a message", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const events = [];
  const message = { message: { topic: "a", cursor: "" }, resumeToken: "t" };
  const played = play([[subscribed(false), message], [subscribed(false), last]], { events, extra: 12_000 });
  await turn();
  t.mock.timers.tick(26_000);
  await turn();
  assert.deepEqual(events, ["on"]);
  t.mock.timers.tick(2000);
  assert.equal(await played, "on UNAVAILABLE on");
});

test("streams that fail right after their confirmation back off, and warn once without onInterrupted", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  t.mock.method(performance, "now", () => 0); // however slow the machine is
  const starts = [];
  const routers = {
    count: 1,
    closing: new AbortController().signal,
    current: () => ({ address: "r:1", failover() {} }),
    async *receive() {
      yield subscribed(false);
      yield starts.push(Date.now()) <= 8 ? gone : last;
    },
  };
  const messages = subscribe(routers, { since: { a: "1" } });
  await messages.next();
  await messages.return();
  assert.ok(starts[8] - starts[7] >= 900, `the last pause took ${starts[8] - starts[7]} ms`);
  assert.deepEqual(warn.mock.calls.map((call) => call.arguments), [
    ["@skein-mesh/server: subscribe through r:1 keeps failing, retrying: UNAVAILABLE"],
  ]);
});

// The Go client runs the same scripts.
const scripts = readFileSync(new URL("../../../internal/subscription/testdata/scripts.json", import.meta.url));
const steps = {
  subscribed: () => subscribed(false),
  continued: () => subscribed(true),
  resumed: (topic) => ({ resumed: { topic, cursor: "2", recovered: true } }),
  lost: (topic) => ({ resumed: { topic, cursor: "2", recovered: false } }),
  message: (topic) => ({ message: { topic, cursor: "3" } }),
  erased: (topic) => ({ erased: { topic } }),
  moving: () => moving,
};

for (const [name, [script, want]] of Object.entries(JSON.parse(scripts))) {
  test(name, async () => {
    const [got, streams, closing] = [[], script.split("|"), new AbortController()];
    const routers = {
      count: 1,
      closing: closing.signal,
      current: () => ({ address: "r:1", failover() {} }),
      async *receive(_router, _method, { topics }) {
        got.push(`since:${topics.map((t) => `${t.pattern}=${t.since}`)}`);
        if (streams.length === 0) closing.abort();
        for (const step of streams.shift()?.match(/\S+/g) ?? []) {
          const [kind, topic] = step.split(":");
          yield { ...steps[kind](topic), resumeToken: "t" };
        }
        yield gone;
      },
    };
    const messages = subscribe(routers, {
      since: { a: "", b: "", c: "1" },
      onSubscribed: () => got.push("confirmed"),
      onInterrupted: () => got.push("interrupted"),
      onGap: (topic) => got.push(`gap:${topic}`),
    });
    for await (const { topic } of messages) got.push(`message:${topic}`);
    assert.equal(got.join(" "), want);
  });
}

// The Go client runs these too. A subscription either reaches the message, or ends for lack of a function.
const losses = readFileSync(new URL("../../../client/testdata/losses.json", import.meta.url));

for (const [name, { topics, since, functions = [], streams, ends }] of Object.entries(JSON.parse(losses))) {
  test(name, async () => {
    const remaining = streams.split("|");
    const routers = {
      count: 1,
      closing: new AbortController().signal,
      current: () => ({ address: "r:1", failover() {} }),
      async *receive() {
        for (const step of remaining.shift().match(/\S+/g) ?? []) {
          const [kind, topic] = step.split(":");
          yield kind === "aborted" ? failed("ABORTED") : { ...steps[kind](topic), resumeToken: "t" };
          if (kind === "aborted") return;
        }
        yield gone;
      },
    };

    const callbacks = Object.fromEntries(functions.map((event) => [`on${event}`, () => {}]));
    const messages = subscribe(routers, { topics, since, ...callbacks });
    if (ends) await assert.rejects(messages.next(), { code: "DATA_LOSS", message: new RegExp(`pass on${ends}$`) });
    else assert.equal((await messages.next()).value.topic, "a");
    await messages.return();
  });
}
