// The short recipes of the manual as they are printed: messages to one user, wildcards, origins and rate limits.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import WebSocket from "ws";
import { Client, newest } from "../lib/client.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

/**
 * block returns the block of code in a page that contains a text.
 * @param {string} page
 * @param {string} text
 */
function block(page, text) {
  const blocks = readFileSync(new URL(`../../../docs/${page}`, import.meta.url), "utf8").matchAll(/```\w+\n(.*?)```/gs);
  const code = [...blocks].map((match) => match[1]).find((found) => found.includes(text));
  assert.ok(code, `${page} has no block with ${text}`);
  return code;
}

const fleet = new Fleet({
  routers: 1, edges: 1, presence: 0,
  config: [
    "connect: open",
    `token_secrets: ${keyFile}`,
    block("rules.md", "check_origin:"),
    block("limits.md", "pushes_per_second:"),
    'namespaces: [{topics: "room:*", join: open, push: relay}]',
  ].join("\n"),
});
before(() => fleet.start());
after(() => fleet.stop());

/**
 * @param {import("node:test").TestContext} t
 * @param {string} sub
 */
function connect(t, sub) {
  const options = { transport: WebSocket, params: { token: sign({ sub }) } };
  const client = new Client(newest, fleet.edges[0].socket, options);
  t.after(() => client.close());
  return client;
}

test("a client that joins a pattern receives only the topic with that name", async (t) => {
  const { channel } = await connect(t, "ada").join("room:*");
  const received = [];
  channel.on("message", ({ to }) => received.push(to));
  for (const to of ["room:1", "room:*"]) await fleet.publish(to, "message", { to });
  await eventually("a message", () => received.length > 0);
  assert.deepEqual(received, ["room:*"]);
});

for (const [origin, want] of [
  ["https://app.example.com", 101], ["https://eu.example.org", 101], ["http://localhost:5173", 101],
  [undefined, 101], ["https://example.net", 403],
]) {
  test(`a handshake with the origin ${origin} gets status ${want}`, async (t) => {
    const ws = new WebSocket(`${fleet.edges[0].socket}/websocket?vsn=2.0.0`, { origin }).on("error", () => {});
    t.after(() => ws.terminate());
    const response = await new Promise((resolve) => {
      ws.on("upgrade", resolve).on("unexpected-response", (_, refused) => resolve(refused));
    });
    assert.equal(response.statusCode, want);
  });
}

test("pushes above the rate limit are delayed, and none is dropped", async (t) => {
  const member = await connect(t, "eve").join("room:2");
  const began = performance.now();
  await Promise.all(Array.from({ length: 70 }, (_, n) => member.push("message", { n })));
  const took = performance.now() - began;
  assert.ok(took >= 1000, `70 pushes took ${took} ms, want at least 1000 with a burst of 40 and 20 per second`);
});
