// The configuration of docs/rules.md, with phoenix.js and a backend that uses HTTP.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import * as phoenix from "phoenix";
import { Client, Member } from "../lib/client.mjs";
import { Fleet, addresses } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const [, documented] = readFileSync(new URL("../../../docs/rules.md", import.meta.url), "utf8").match(/```yaml\n(connect: token.*?)```/s);
const [http] = await addresses(1);
const config = `${documented.replace("secret.key", keyFile)}http: ${http}\napi_keys: []\n`;
const fleet = new Fleet({ routers: 1, config });
const clients = [];
before(() => fleet.start());
after(async () => {
  clients.forEach((client) => client.close());
  await fleet.stop();
});

function connect(sub) {
  const authToken = sign({ sub, name: sub.toUpperCase(), tickets: [1, 2] });
  clients.push(new Client(phoenix, fleet.edges[clients.length % 2].socket, { authToken }));
  return clients.at(-1);
}

async function call(method, body) {
  const response = await fetch(`http://${http}/v1/${method}`, { method: "POST", body: JSON.stringify(body) });
  assert.equal(response.status, 200);
  return response.json();
}

const reply = (topic, n, options) => call("publish", { topic, event: "reply", payload: { n }, ...options });
const numbers = async (member, count) => (await member.sees(count)).map(([, { n }]) => n);

test("users join only their own topics", async () => {
  const ada = connect("ada");
  await ada.join("user:ada");
  for (const topic of ["user:bob", "ticket:3"]) await assert.rejects(ada.join(topic), /not allowed for this user/);
});

test("typing has a verified sender, and does not evict or repeat replies", async () => {
  const events = ["typing", "reply"];
  const { cursor: since } = await reply("ticket:1", 0);
  const ada = await connect("ada").join("ticket:1", events, { _skein: { since } });
  const bob = await connect("bob").join("ticket:1", events, { _skein: { since } });
  await reply("ticket:1", 1);
  await assert.rejects(ada.push("reply", {}), /event not allowed/);
  await Promise.all(Array.from({ length: 120 }, () => ada.push("typing", { from: "boss" })));
  await call("publish", { topic: "ticket:1", event: "typing" });
  await reply("ticket:1", 2, { skip_history: true });
  await reply("ticket:1", 3);
  assert.deepEqual((await bob.sees(124))[1], ["typing", { from: "ada" }]);
  assert.deepEqual([ada.errors, bob.errors], [[], []]);
  const { cursor } = await reply("ticket:1", 4, { skip_history: true });
  assert.ok(!cursor);
  assert.deepEqual(await numbers(await connect("bob").join("ticket:1", events, { _skein: { since } }), 2), [1, 3]);
});

test("a publish excludes a connection or a user, also from replays", async () => {
  const { cursor: since } = await reply("ticket:2", 0);
  const sockets = ["ada", "ada", "bob"].map(connect);
  const join = () => Promise.all(sockets.map((socket) => socket.join("ticket:2", ["reply"], { _skein: { since } })));
  const check = async (members) => {
    for (const [i, want] of [[3], [1, 3], [1, 2, 3]].entries()) assert.deepEqual(await numbers(members[i], want.length), want);
  };
  const live = await join();
  const { connection_id } = await live[0].push("skein:connection", {});
  assert.doesNotMatch(connection_id, /edge-/);
  await reply("ticket:2", 1, { exclude_connection_id: connection_id });
  await reply("ticket:2", 2, { exclude_user: "ada" });
  await reply("ticket:2", 3);
  await check(live);
  await Promise.all(live.map((member) => member.leave()));
  await check(await join());
  assert.equal((await call("disconnect", { connection_id })).connections, 1);
});

test("a user changes the status without leaving", async () => {
  const bob = new Member(connect("bob").socket.channel("agents"), []);
  const presence = new phoenix.Presence(bob.channel);
  const left = [];
  presence.onLeave((key, { metas }) => metas.length === 0 && left.push(key));
  await bob.join();
  const ada = await connect("ada").join("agents", [], { status: "free", "claims.name": "The Boss" });
  const shown = (want) => eventually(want, () => presence.state.ada?.metas.map(({ name, status }) => `${name} ${status}`).join() === want);
  await shown("ADA free");
  await ada.push("skein:presence", { status: "busy" });
  await shown("ADA busy");
  assert.deepEqual(left, []);
});

test("a publish that reaches no client has a warning", async () => {
  assert.match((await reply("tickets:1", 1)).warning, /has no namespace/);
  assert.match((await reply("user:*", 1)).warning, /not a pattern/);
  assert.equal((await reply("user:ada", 1)).warning, undefined);
});
