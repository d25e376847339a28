// A token key is removed while clients of every transport are connected with its tokens.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import path from "node:path";
import { after, before, test } from "node:test";
import { SignJWT } from "jose";
import WebSocket from "ws";
import XMLHttpRequest from "xhr2";
import { authenticate } from "../../../clients/js/index.js";
import { Client, Member, newest } from "../lib/client.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";
import { eventually, within } from "../lib/wait.mjs";

globalThis.XMLHttpRequest ??= XMLHttpRequest;
const phoenix = newest;
const [stolen, current] = [0, 1].map(() => randomBytes(32).toString("hex"));
const sign = (secret) => new SignJWT({ sub: "ada" }).setProtectedHeader({ alg: "HS256" }).setExpirationTime("1h").sign(Buffer.from(secret));
const keys = path.join(scratch("keys"), "token.keys");
writeFileSync(keys, `${stolen}\n${current}\n`);

// The namespace is open, so only the right to connect depends on the token.
const fleet = new Fleet({
  routers: 1, presence: 0, edges: 1, edge: ["--rejection-delay", "0s"],
  config: `namespaces: [{topics: "room:*", join: open, push: relay}]
connect: token
token_secrets: [${keys}]
token_grace: 8s
sse: true
`,
});
before(() => fleet.start());
after(() => fleet.stop());

test("sockets of a removed key close unless they send a new token", async (t) => {
  const [edge] = fleet.edges;
  const token = await sign(stolen);
  const transports = [WebSocket, phoenix.LongPoll];

  const holders = await Promise.all(transports.map(async (transport) => {
    const client = new Client(phoenix, edge.socket, { transport, params: { token } });
    t.after(() => client.close());
    return { client, member: await client.join("room:1", ["skein:token_expired", "news"]) };
  }));
  const stream = await fetch(`${edge.url}/socket/sse?topic=room:1&token=${token}`);

  let secret = stolen;
  const users = await Promise.all(transports.map(async (transport) => {
    const socket = new phoenix.Socket(edge.socket, { transport, timeout: 60_000 });
    t.after(() => {
      socket.connect = () => {};
      if (socket.conn) socket.conn.ajax = () => {}; // long-poll has timers that outlast disconnect
      socket.disconnect();
    });
    authenticate(socket, () => sign(secret));
    socket.connect();
    const member = new Member(socket.channel("room:1"), ["news"]);
    await member.join();
    return member;
  }));

  secret = current;
  writeFileSync(keys, `${current}\n`);
  assert.match(await within("the end of the stream", stream.text()), /event: skein:token_expired\n.*event: skein:disconnected\n.*token expired/s);
  await eventually("the sockets have closed", () => holders.every(({ member }) => member.errors.length > 0));
  assert.equal(holders[0].client.closes[0], 1001);

  await fleet.publish("room:1", "news", {});
  for (const member of users) {
    await member.sees(1);
    assert.deepEqual([member.joins, member.errors], [1, []]);
  }
  for (const { member } of holders) assert.deepEqual(member.seen, [["skein:token_expired", { grace_ms: 8000 }]]);
});
