// Presence lists of phoenix.js on two edges, also while edges and presence instances crash.

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { Client, versions } from "../lib/client.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

const fleet = new Fleet({ presence: 2 });
before(() => fleet.start());
after(() => fleet.stop());

/** Watcher keeps the list of a topic and every join and leave it was told of. */
class Watcher {
  events = [];

  constructor(phoenix, channel) {
    this.presence = new phoenix.Presence(channel);
    this.presence.onJoin((key, before) => before ?? this.events.push(`+${key}`));
    this.presence.onLeave((key, { metas }) => metas.length === 0 && this.events.push(`-${key}`));
  }

  get keys() {
    return this.presence.list((key) => key).sort();
  }

  async lists(...keys) {
    await eventually(`the list is ${keys}, got ${this.keys}`, () => String(this.keys) === String([...keys].sort()));
  }
}

for (const [version, phoenix] of Object.entries(versions)) {
  describe(`phoenix ${version}`, () => {
    const clients = [];
    let topics = 0;
    const topic = () => `presence:${version}:${++topics}`;
    const connect = (edge) => {
      const client = new Client(phoenix, fleet.edges[edge].socket, { reconnectAfterMs: () => 50, rejoinAfterMs: () => 50 });
      clients.push(client);
      return client;
    };
    const enter = async (edge, room, user, meta) => {
      const client = connect(edge);
      const channel = client.socket.channel(room, user ? { user_id: user, meta } : {});
      const watcher = new Watcher(phoenix, channel);
      await new Promise((resolve, reject) => channel.join().receive("ok", resolve).receive("error", reject));
      return Object.assign(watcher, { client, channel });
    };
    after(() => clients.forEach((client) => client.close()));

    test("users on two edges see each other join and leave", async () => {
      const room = topic();
      const ada = await enter(0, room, "ada", { mood: "curious" });
      await ada.lists("ada");
      const bob = await enter(1, room, "bob");
      for (const person of [ada, bob]) await person.lists("ada", "bob");
      const [meta] = bob.presence.list((key, { metas: [first] }) => ({ key, ...first })).filter(({ key }) => key === "ada");
      assert.equal(meta.mood, "curious");
      assert.ok(Math.abs(meta.online_at - Date.now() / 1000) < 60, `online_at is ${meta.online_at}`);
      bob.channel.leave();
      await ada.lists("ada");
      assert.deepEqual(ada.events, ["+ada", "+bob", "-bob"]);
    });

    test("a join that times out leaves no ghosts", async () => {
      const room = topic();
      const bob = await enter(0, room, "bob");
      const client = connect(0);
      await client.connected();
      client.socket.conn.pause(); // nothing arrives for a while
      const channel = client.socket.channel(room, { user_id: "ada" });
      const ada = new Watcher(phoenix, channel);
      channel.join();
      await bob.lists("ada", "bob");
      channel.joinPush.trigger("timeout", {});
      await eventually("the second join", () => channel.isJoining());
      client.socket.conn.resume();
      const connections = () => String(ada.presence.list((_, { metas }) => metas.length));
      await eventually("one connection for each user", () => connections() === "1,1");
    });

    test("a user with two connections is listed once", async () => {
      const room = topic();
      const watcher = await enter(0, room);
      const [first, second] = [await enter(0, room, "ada"), await enter(1, room, "ada")];
      await eventually("two metas", () => watcher.presence.list((_, { metas }) => metas.length)[0] === 2);
      first.client.close();
      await eventually("one meta", () => watcher.presence.list((_, { metas }) => metas.length)[0] === 1);
      second.client.close();
      await watcher.lists();
      assert.deepEqual(watcher.events, ["+ada", "-ada"]);
    });

    // TestUsersOfAKilledEdgeDisappear in tests/cluster checks how soon.
    test("the users of a killed edge disappear", async () => {
      const room = topic();
      const ada = await enter(0, room, "ada");
      const bob = await enter(1, room, "bob");
      await ada.lists("ada", "bob");
      bob.client.socket.disconnect = () => {}; // prevents a clean disconnect
      const edge = fleet.edges[1];
      bob.client.socket.reconnectTimer.scheduleTimeout = () => {};
      await edge.stop("SIGKILL");
      await ada.lists("ada");
      await edge.start();
      assert.deepEqual(ada.events, ["+ada", "+bob", "-bob"]);
    });

    test("a crash and a restart of a presence instance do not change the lists", async () => {
      const rooms = Array.from({ length: 8 }, topic);
      const people = await Promise.all(rooms.flatMap((room) => [enter(0, room, "ada"), enter(1, room, "bob")]));
      for (const person of people) await person.lists("ada", "bob");
      const before = people.map(({ events }) => [...events].sort());
      for (const signal of ["SIGKILL", "SIGTERM"]) {
        const [instance] = fleet.presence;
        await instance.stop(signal);
        await comesAndGoes(rooms, signal);
        await instance.start();
        await comesAndGoes(rooms, `${signal}, restarted`);
      }
      assert.deepEqual(people.map(({ events }) => events.filter((event) => !event.includes("guest")).sort()), before);

      // comesAndGoes checks that all lists show a user who joins and leaves.
      async function comesAndGoes(rooms, when) {
        await Promise.all(rooms.map(async (room, i) => {
          const guest = await enter(i % 2, room, `guest ${when}`);
          const [ada, bob] = people.slice(2 * i, 2 * i + 2);
          for (const person of [ada, bob, guest]) await person.lists("ada", "bob", `guest ${when}`);
          guest.client.close();
          for (const person of [ada, bob]) await person.lists("ada", "bob");
        }));
      }
    });
  });
}
