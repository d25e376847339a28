// Many phoenix.js clients that resume and compare what they receive:
//
//   node crowd.mjs ws://127.0.0.1:4000/socket 200
//
// They are divided into rooms of 25, and each room publishes 25 messages per second. After
// SIGINT, the program stops publishing, waits until every client has every acknowledged message,
// and prints the result as JSON.

import { once } from "node:events";
import { resume } from "../../../clients/js/index.js";
import { Client, Member, versions } from "./client.mjs";
import { eventually, within } from "./wait.mjs";

const [url, count] = [process.argv[2], Number(process.argv[3])];
const roomSize = 25;
const result = { clients: count, published: 0, acknowledged: 0, lost: 0, duplicated: 0, reordered: 0, reloads: 0, reconnects: 0 };

/** Room has clients that publish in turns. */
class Room {
  members = [];
  acknowledged = new Set();
  #next = 0;

  constructor(topic, size) {
    const all = Object.values(versions);
    for (let i = 0; i < size; i++) {
      const client = new Client(all[i % all.length], url);
      const member = new Member(client.socket.channel(topic), []);
      Object.assign(member, { client, received: new Set() });
      resume(member.channel, { onGap: () => result.reloads++ });
      member.channel.on("count", ({ n }) => this.#receive(member, n));
      this.members.push(member);
    }
  }

  #receive(member, n) {
    if (member.received.has(n)) result.duplicated++;
    member.received.add(n);
  }

  publish() {
    const n = ++this.#next;
    const sender = this.members[n % this.members.length];
    if (sender.channel.state !== "joined" || !sender.client.socket.isConnected()) return; // phoenix.js would send it later
    result.published++;
    sender.channel.push("count", { n }).receive("ok", () => this.acknowledged.add(n));
  }

  complete() {
    return this.members.every(({ received }) => [...this.acknowledged].every((n) => received.has(n)));
  }

  count() {
    result.acknowledged += this.acknowledged.size;
    // Messages of different senders can overtake each other on their way to the owner. So the
    // test is that all clients receive the same order.
    const order = (received) => [...received].filter((n) => this.acknowledged.has(n));
    const first = order(this.members[0].received);
    for (const { client, received } of this.members) {
      result.reordered += order(received).filter((n, i) => n !== first[i]).length;
      result.lost += [...this.acknowledged].filter((n) => !received.has(n)).length;
      result.reconnects += client.opens - 1;
    }
  }
}

const rooms = Array.from({ length: Math.ceil(count / roomSize) }, (_, i) => new Room(`room:crowd-${i}`, Math.min(roomSize, count - i * roomSize)));
await within("all clients join", Promise.all(rooms.flatMap(({ members }) => members.map((member) => member.join()))));
console.log("All clients have joined");
const publishing = setInterval(() => rooms.forEach((room) => room.publish()), 1000 / roomSize);
await once(process, "SIGINT");
clearInterval(publishing);
await eventually("every client has every message", () => rooms.every((room) => room.complete()), 20_000).catch(() => {}); // counted as lost
rooms.forEach((room) => room.count());
console.log(JSON.stringify(result));
process.exit(0);
