import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { ChannelClient, SkeinClient } from "./index.js";
import { App, Storage } from "./testing/scripted-app.mjs";
import { settle } from "./testing/scripted-edge.mjs";

test("a ChannelClient loads, receives, sends, resumes and closes", async (t) => {
  const app = new App(t, { Client: ChannelClient, expectedUser: "ada" });
  const seen = [];
  const room = app.client.join("room:1", { onLoad: () => seen.push("load") });
  room.on("m", ({ n }) => seen.push(n));
  await app.accept("s:1:0");

  app.write(null, "s:1:1", "room:1", "m", { n: 1 });
  const sent = room.send("m", { n: 2 });
  assert.deepEqual(await app.reply({ id: 7 }), { n: 2 });
  assert.deepEqual(await sent, { id: 7 });

  app.client.disconnect();
  app.client.connect();
  await settle();
  app.frames.length = 0;
  assert.equal((await app.accept("s:1:1"))._skein.since, "s:1:1");

  const unsent = assert.rejects(room.send("m", { n: 3 }), { reason: "channel closed" });
  await app.client.close();
  await unsent;
  assert.deepEqual([seen, app.client.state, app.errors], [["load", 1], "closed", []]);
});

test("a ChannelClient names the class that has what it lacks", () => {
  assert.throws(() => new ChannelClient("/socket", { store: new Storage() }), /store needs a SkeinClient/);
  assert.throws(() => new ChannelClient({ channel() {} }), /phoenix.js needs a SkeinClient/);
  assert.throws(() => new ChannelClient("socket"), /ChannelClient: the URL/);
  assert.ok(new SkeinClient("/socket") instanceof ChannelClient);
});

test("a ChannelClient imports no list, query, store or phoenix.js", () => {
  const reached = new Set([new URL("channel-client.js", import.meta.url).href]);
  for (const file of reached) {
    const imports = readFileSync(new URL(file), "utf8").matchAll(/^(?:import|export|\}).* from "(.*)";$/gm);
    for (const [, path] of imports) reached.add(new URL(path, file).href);
  }

  const files = [...reached].map((file) => file.split("/src/").at(-1));
  assert.ok(files.includes("channel/reader.js"));
  assert.deepEqual(files.filter((file) => /^(live|store)\/|phoenix/.test(file)), []);
});
