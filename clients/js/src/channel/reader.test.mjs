// Exceptions around the listeners of a channel, with a mocked clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { mockClock } from "../testing/scripted-edge.mjs";
import { Site, stateOf } from "../testing/scripted-query.mjs";
import { Reader } from "./reader.js";

for (const [name, handled, loads] of [["listenersOf", [2], 2], ["onProgress", [1, 2], 1]]) {
  test(`a reader reports an exception of ${name}, and continues`, async (t) => {
    const pass = mockClock(t);
    const seen = { errors: [], handled: [], loads: 0 };
    const parts = {
      listenersOf: t.mock.fn(() => [(payload) => seen.handled.push(payload)]),
      onProgress: t.mock.fn(),
      report: ({ message }) => seen.errors.push(message),
    };
    const reader = new Reader("room:1", { onLoad: () => seen.loads++ }, { ...parts, ordered: true });
    reader.place(null, "s:1:0");

    parts[name].mock.mockImplementationOnce(() => assert.fail("broken"));
    for (const payload of [1, 2]) reader.receive({ event: "m", payload, position: `s:1:${payload}` });
    await pass(1000);
    assert.deepEqual([seen, reader.cursor], [{ errors: ["broken"], handled, loads }, "s:1:2"]);
  });
}

test("a query survives a warning that throws, and an error without a text", async (t) => {
  t.mock.method(console, "warn", () => assert.fail("no warnings"));
  const site = new Site(t);
  const query = site.query();
  await site.pass(100);
  site.failure = Object.create(null);
  site.publish("project:1", "change");
  await site.pass(3000);
  assert.deepEqual([stateOf(query), site.errors[0]], ["stale: unknown error", "no warnings"]);

  site.failure = null;
  site.change(2);
  await site.pass(10_000);
  assert.deepEqual([stateOf(query), query.data], ["current", 2]);
});
