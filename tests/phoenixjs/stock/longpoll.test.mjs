// The long-poll transport of phoenix.js, with and without a load balancer that sends each
// request to another edge.

import assert from "node:assert/strict";
import { after, afterEach, before, describe, test } from "node:test";
import XMLHttpRequest from "xhr2";
import { Client, newest, versions } from "../lib/client.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { Proxy } from "../lib/proxy.mjs";
import { eventually } from "../lib/wait.mjs";

const fleet = new Fleet({ config: "mounts: [{path: /binary, longpoll_binary: true}]" });
const balancer = new Proxy(() => fleet.edges.map(({ host }) => host));
before(async () => {
  await fleet.start();
  await balancer.start();
});
after(async () => {
  await balancer.stop();
  await fleet.stop();
});

for (const [version, phoenix] of Object.entries(versions)) {
  describe(`phoenix ${version} over long-poll`, () => {
    const clients = [];
    let topics = 0;
    const poll = (url, options) => {
      const client = new Client(phoenix, url, { transport: phoenix.LongPoll, ...options });
      clients.push(client);
      return client;
    };
    const topic = () => `room:poll:${version}:${++topics}`;
    // The oldest version needs XMLHttpRequest; later ones use fetch.
    before(() => version.startsWith("1.7.") && (globalThis.XMLHttpRequest = XMLHttpRequest));
    afterEach(() => clients.splice(0).forEach((client) => client.close()));
    after(() => delete globalThis.XMLHttpRequest);

    test("a client that a test has closed sends no request", (t) => {
      t.mock.timers.enable({ apis: ["setTimeout"] });
      const ajax = t.mock.method(phoenix.LongPoll.prototype, "ajax", () => {});
      poll(fleet.edges[0].socket).close();
      t.mock.timers.runAll();
      assert.equal(ajax.mock.callCount(), 0);
    });

    for (const [name, url] of [["one edge", () => fleet.edges[0].socket], ["every request to another edge", () => balancer.socket]]) {
      test(`${name}: pushes, replies and broadcasts`, async () => {
        const room = topic();
        const alice = await poll(url()).join(room, ["shout"]);
        const other = new Client(phoenix, fleet.edges[1].socket);
        clients.push(other);
        const bob = await other.join(room, ["shout"]);
        assert.deepEqual(await alice.push("shout", { from: "alice" }), {});
        assert.deepEqual(await bob.push("shout", { from: "bob" }), {});
        for (const member of [alice, bob]) {
          assert.deepEqual((await member.sees(2)).map(([, { from }]) => from), ["alice", "bob"]);
        }
        await alice.leave();
        await eventually("the channel closed", () => alice.closed === 1);
      });

      test(`${name}: 300 pushes without a pause arrive once and in order`, async () => {
        const room = topic();
        const alice = await poll(url()).join(room, ["n"]);
        await Promise.all(Array.from({ length: 300 }, (_, n) => alice.push("n", { n })));
        const expected = Array.from({ length: 300 }, (_, n) => n);
        assert.deepEqual((await alice.sees(300)).map(([, { n }]) => n), expected);
      });
    }

    test("binary pushes reach other clients", async () => {
      const room = topic();
      const bytes = Uint8Array.from({ length: 1000 }, (_, i) => i % 256);
      const alice = await poll(fleet.edges[0].socket).join(room);
      const other = new Client(phoenix, fleet.edges[1].socket);
      clients.push(other);
      const bob = await other.join(room, ["blob"]);
      await alice.push("blob", bytes.buffer);
      const [[, payload]] = await bob.sees(1);
      assert.deepEqual(new Uint8Array(payload), bytes);
    });

    test("long-poll clients reconnect to an edge that was restarted", async () => {
      const room = topic();
      const client = poll(fleet.edges[0].socket, { reconnectAfterMs: () => 50, rejoinAfterMs: () => 50 });
      const alice = await client.join(room, ["e"]);
      await fleet.edges[0].restart();
      await eventually("the channel is joined again", () => alice.joins === 2);
      await alice.push("e", { after: "the restart" });
      assert.deepEqual(await alice.sees(1), [["e", { after: "the restart" }]]);
      assert.ok(!client.closes.includes(1000), `closed with ${client.closes}`);
    });
  });
}

test("with longpoll_binary, the newest phoenix.js receives binary messages as over a WebSocket", async (t) => {
  const phoenix = newest;
  const bytes = Uint8Array.of(0, 1, 254, 255);
  const received = async (url) => {
    const client = new Client(phoenix, url, { transport: phoenix.LongPoll });
    t.after(() => client.close());
    const member = await client.join(`room:${url}`, ["blob", "text"]);
    await member.push("blob", bytes.buffer);
    await member.push("text", { binary: "AA==" });
    return (await member.sees(2)).map(([, payload]) => payload);
  };
  assert.deepEqual(await received(balancer.socket.replace("/socket", "/binary")), [bytes.buffer, { binary: "AA==" }]);
  assert.deepEqual(await received(balancer.socket), [{ _skein_b64: "AAH+/w==" }, { binary: "AA==" }]);
});
