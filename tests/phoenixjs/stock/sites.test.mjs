// Two sites that only share a Redis server. A proxy between the second site and Redis can be cut.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { Presence } from "phoenix";
import { resume, send } from "../../../clients/js/index.js";
import { Client, Member, versions } from "../lib/client.mjs";
import { addresses, Fleet, host } from "../lib/fleet.mjs";
import { scratch } from "../lib/scratch.mjs";
import { eventually } from "../lib/wait.mjs";

const clients = [];
let redis;
let link;
let eu;
let us;

before(async () => {
  const [own, proxied] = (await addresses(2)).map((address) => Number(address.split(":")[1]));
  const folder = scratch("redis");
  redis = spawn("redis-server", ["--bind", host, "--port", own, "--save", "", "--dir", folder], { stdio: ["ignore", "pipe", "inherit"] });
  for await (const line of createInterface(redis.stdout)) if (line.includes("Ready to accept")) break;
  redis.stdout.resume();
  link = new Link(proxied, own);
  await link.connect();
  eu = site("eu", own);
  us = site("us", proxied);
  await Promise.all([eu.start(), us.start()]);
});
after(async () => {
  clients.forEach((client) => client.close());
  await Promise.all([eu.stop(), us.stop()]);
  await link.cut();
  redis.kill();
});

/** Link is a TCP proxy that can be cut. */
class Link {
  #sockets = new Set();

  constructor(from, to) {
    Object.assign(this, { from, to });
  }

  async connect() {
    this.server = net.createServer((socket) => {
      const onward = net.connect(this.to, host);
      socket.pipe(onward).pipe(socket);
      for (const end of [socket, onward]) {
        this.#sockets.add(end);
        end.on("error", () => {}).on("close", () => this.#sockets.delete(end));
      }
    });
    this.server.listen(this.from, host);
    await once(this.server, "listening");
  }

  async cut() {
    this.server.close();
    for (const socket of this.#sockets) socket.destroy();
    await once(this.server, "close");
  }
}

function site(name, port) {
  return new Fleet({
    routers: 2,
    presence: 2,
    edges: 1,
    member: ["--site", name, "--bridge", `redis://${host}:${port}`],
    config: `
namespaces:
  - {topics: "room:*", join: open, push: relay, history: {size: 100}, presence: {key: params.user_id}}
`,
  });
}

/** enter joins a room. online returns the users in its presence list. */
async function enter(fleet, topic, user) {
  const client = new Client(versions["1.8.16"], fleet.edges[0].socket, { reconnectAfterMs: () => 50, rejoinAfterMs: () => 50 });
  clients.push(client);
  const member = new Member(client.socket.channel(topic, { user_id: user }), ["say"]);
  const presence = new Presence(member.channel);
  member.gaps = 0;
  member.online = () => presence.list((key) => key).sort().join();
  resume(member.channel, { onGap: () => member.gaps++ });
  await member.join();
  return member;
}

const texts = (member) => member.seen.map(([, { text }]) => text);

test("clients of two sites chat and see each other", async () => {
  const ada = await enter(eu, "room:1", "ada");
  const bob = await enter(us, "room:1", "bob");
  for (const member of [ada, bob]) await eventually("both are online", () => member.online() === "ada,bob");
  for (let n = 0; n < 50; n++) await ada.push("say", { text: `a${n}` });
  await bob.sees(50);
  await bob.push("say", { text: "answer" });
  await ada.sees(51);
  assert.deepEqual(texts(bob), [...Array.from({ length: 50 }, (_, n) => `a${n}`), "answer"]);
  assert.deepEqual(texts(ada), texts(bob));

  await bob.leave();
  await eventually("bob left", () => ada.online() === "ada");
  assert.deepEqual([ada.gaps, bob.gaps], [0, 0]);
});

test("a site that is cut off works alone, and comes back", async () => {
  const ada = await enter(eu, "room:2", "ada");
  const bob = await enter(us, "room:2", "bob");
  const ben = await enter(us, "room:2", "ben");
  await eventually("all are online", () => ada.online() === "ada,ben,bob");
  await link.cut();
  await ada.push("say", { text: "lost" });
  await bob.push("say", { text: "local" });
  await ben.sees(1);
  await eventually("the other site disappears", () => ada.online() === "ada" && bob.online() === "ben,bob");
  bob.gaps = ben.gaps = 0; // only a notice after the outage covers all of it
  await link.connect();
  await eventually("all are online again", () => ada.online() === "ada,ben,bob" && ben.online() === "ada,ben,bob");
  await eventually("clients are notified of lost messages", () => bob.gaps > 0 && ben.gaps > 0);
  await eventually("a message that waited arrives, or the client is notified", () => texts(ada).includes("local") || ada.gaps > 0);
  await send(ada.channel, "say", { text: "back" }); // a notice can end the channel under a plain push
  await eventually("the next message arrives", () => texts(ben).includes("back"));
  assert.deepEqual(texts(ben), ["local", "back"]);
});

test("instances of a site change without an effect on the other site", async () => {
  const ada = await enter(eu, "room:3", "ada");
  await enter(us, "room:3", "bob");
  await eventually("both are online", () => ada.online() === "ada,bob");
  const lists = new Set();
  ada.channel.on("presence_diff", () => lists.add(ada.online()));
  for (const instance of us.presence) await instance.restart();
  await enter(us, "room:3", "cid");
  await eventually("the next user", () => ada.online() === "ada,bob,cid");
  assert.deepEqual([...lists], ["ada,bob,cid"]);
});
