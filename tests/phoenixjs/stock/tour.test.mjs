// One chat with tokens, a handler, presence, a history and a restart, on a fleet and on skein serve.
// It is short enough for programs that run in an emulator.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import path from "node:path";
import { json } from "node:stream/consumers";
import { after, test } from "node:test";
import { resume } from "../../../clients/js/index.js";
import { Client, Member, newest } from "../lib/client.mjs";
import { Fleet, Process, addresses, host } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const phoenix = newest;
const users = ["ada", "bob", "cy", "dee", "eve", "flo"];
const each = 20; // messages of a user in one round

const backend = createServer(async (request, response) => {
  const { caller, event, payload } = await json(request);
  const broadcasts = [{ event: { name: event, payload: { ...payload, handled: true } } }];
  response.statusCode = caller.topic === "room:closed" ? 403 : 200;
  response.setHeader("Content-Type", "application/json");
  response.end(JSON.stringify(request.url === "/push" ? { reply: { status: "ok" }, broadcasts } : {}));
});
await once(backend.listen(0, host), "listening");
after(() => backend.close());

const config = `
api_keys: []
connect: open
handler_calls: 32
token_secrets: [${keyFile}]
namespaces:
  - topics: "room:*"
    join: handler
    push: handler
    handler: http://${host}:${backend.address().port}
    timeout: 30s
    history: {size: 1000}
    presence: {key: claims.sub}
  - {topics: "private:*", join: token, push: relay}
`;

/** User is a client in the room. */
class User extends Member {
  gaps = 0;

  constructor(name, url) {
    const options = { params: { token: sign({ sub: name }) }, reconnectAfterMs: () => 200, rejoinAfterMs: () => 200 };
    const client = new Client(phoenix, url, options);
    super(client.socket.channel("room:tour"), ["said"]);
    Object.assign(this, { name, client, presence: new phoenix.Presence(this.channel) });
    resume(this.channel, { onGap: () => this.gaps++ });
  }

  disconnect() {
    return new Promise((resolve) => this.client.socket.disconnect(resolve));
  }
}

/** talk lets the users push at the same time, and returns the messages in the order in which all must have them. */
async function talk(present, round) {
  const names = String(present.map(({ name }) => name));
  await eventually(`all users have joined, and list ${names}`, () => present.every(({ channel, presence }) =>
    channel.canPush() && String(presence.list((key) => key).sort()) === names));
  const ofRound = ({ seen }) => seen.filter(([, payload]) => payload.round === round);
  await Promise.all(present.map(async (user) => {
    for (let n = 0; n < each; n++) await user.push("said", { round, from: user.name, n });
  }));
  const count = present.length * each;
  await eventually(`all users have round ${round}`, () => present.every((user) => ofRound(user).length >= count));
  const messages = ofRound(present[0]);
  for (const user of present) {
    const sent = Array.from({ length: each }, (_, n) => ["said", { round, from: user.name, n, handled: true }]);
    assert.deepEqual(messages.filter(([, { from }]) => from === user.name), sent);
    assert.deepEqual(ofRound(user), messages, user.name);
  }
  return messages;
}

async function stop(process) {
  await process.stop();
  assert.equal(process.status, 0, `${process.id} has not stopped cleanly`);
}

async function tour(t, { processes, sockets, keepsHistory }) {
  const all = users.map((name, i) => new User(name, sockets[i % sockets.length]));
  const [others, last] = [all.slice(0, -1), all.at(-1)];
  t.after(() => all.forEach(({ client }) => client.close()));
  await Promise.all(all.map((user) => user.join()));

  const { client } = all[0];
  await assert.rejects(client.join("room:closed"), { response: { reason: "unauthorized" } });
  const [header, claims] = sign({ sub: "ada", topics: ["private:*"] }).split(".");
  const token = [header, claims, sign({}).split(".")[2]].join(".");
  await assert.rejects(client.join("private:a", [], { token }), { response: { reason: "token invalid" } });
  await client.join("private:b", [], { token: sign({ sub: "ada", topics: ["private:*"] }) });
  for (const channel of client.socket.channels.filter(({ topic }) => topic !== "room:tour")) channel.leave();

  const expected = await talk(all, 1);
  await last.disconnect();
  expected.push(...await talk(others, 2));
  last.client.socket.connect();
  expected.push(...await talk(all, 3));
  assert.deepEqual(last.seen, expected, "the history has what the user has missed");
  assert.equal(last.gaps, 0);

  await last.disconnect();
  const missed = await talk(others, 4);
  for (const process of processes) {
    await stop(process);
    await process.start();
  }
  last.client.socket.connect();
  const later = await talk(all, 5);
  for (const user of others) assert.deepEqual(user.seen, [...expected, ...missed, ...later], user.name);
  assert.deepEqual(last.seen, [...expected, ...(keepsHistory ? missed : []), ...later]);
  assert.equal(last.gaps, keepsHistory ? 0 : 1);

  for (const process of processes.toReversed()) await stop(process);
}

test("a fleet", async (t) => {
  const fleet = new Fleet({ routers: 2, config, edge: ["--drain-spread", "500ms"] });
  t.after(() => fleet.stop());
  const { routers, presence, edges } = await fleet.start();
  const sockets = edges.map(({ socket }) => socket);
  await tour(t, { processes: [...routers, ...presence, ...edges], sockets, keepsHistory: true });
});

test("skein serve", async (t) => {
  const file = path.join(scratch("tour"), "skein.yaml");
  writeFileSync(file, config);
  const [listen, admin, http, grpc] = await addresses(4);
  const ports = ["--listen", listen, "--admin", admin, "--http", http, "--grpc", grpc];
  const args = ["serve", "--config", file, ...ports, "--presence-grpc", "", "--dashboard", ""];
  const server = new Process("serve", "skein", args, admin);
  t.after(() => server.stop());
  await server.start();
  await tour(t, { processes: [server], sockets: [`ws://${listen}/socket`], keepsHistory: false });
});
