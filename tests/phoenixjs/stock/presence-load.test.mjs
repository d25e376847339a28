// Presence lists with many online users at two edges, while a presence instance is killed and
// restarted. SKEIN_USERS and SKEIN_TOPICS set the number of users and topics. The
// measurements are written to the file SKEIN_REPORT.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import path from "node:path";
import { after, before, test } from "node:test";
import { Client, versions } from "../lib/client.mjs";
import { binaries, Fleet } from "../lib/fleet.mjs";
import { eventually, within } from "../lib/wait.mjs";

const users = Number(process.env.SKEIN_USERS ?? 2000);
const topics = Number(process.env.SKEIN_TOPICS ?? 20);
const timeout = 120_000;
const phoenix = versions["1.8.16"];

const fleet = new Fleet({ presence: 2 });
const clients = [];
let load = null;

before(() => fleet.start());
after(async () => {
  await load?.end("SIGKILL");
  clients.forEach((client) => client.close());
  await fleet.stop();
});

/** Load is a run of skein bench presence, until end is called. */
class Load {
  #output = "";
  #errors = "";

  constructor() {
    const pids = [...fleet.edges, ...fleet.presence, ...fleet.routers].map(({ id, pid }) => `${id}=${pid}`);
    this.child = spawn(path.join(binaries, "skein"), [
      "bench", "presence", "--users", users, "--topics", topics, "--hold", "1h", "--list-timeout", `${timeout / 1000}s`,
      "--edge", fleet.edges.map(({ host }) => host).join(","), "--pids", pids.join(","), "--output", "json",
    ].map(String));
    this.child.stdout.on("data", (data) => (this.#output += data));
    this.child.stderr.on("data", (data) => (this.#errors += data));
    this.closed = once(this.child, "close");
  }

  /** online waits until the presence lists of the run are complete. */
  async online() {
    await eventually("all users are online", () => {
      this.checkRunning();
      return this.#errors.includes("all users are online");
    }, timeout);
  }

  /** checkRunning fails if the run has ended. */
  checkRunning() {
    assert.equal(this.child.exitCode, null, this.#errors);
  }

  /** end ends the run, which disconnects its users, and returns its report. */
  async end(signal = "SIGINT") {
    this.child.kill(signal);
    const [status] = await within("the simulated users have disconnected", this.closed, 2 * timeout);
    if (signal === "SIGINT") assert.equal(status, 0, this.#errors);
    return this.#output;
  }
}

/** Watcher follows the list of a topic and writes down every call of onJoin and onLeave. */
class Watcher {
  calls = [];

  constructor(edge, topic) {
    const client = new Client(phoenix, fleet.edges[edge].socket);
    clients.push(client);
    this.name = `${topic} at ${fleet.edges[edge].id}`;
    this.channel = client.socket.channel(topic, {});
    this.presence = new phoenix.Presence(this.channel);
    this.presence.onJoin((key) => this.calls.push(`+${key}`));
    this.presence.onLeave((key) => this.calls.push(`-${key}`));
    this.synced = new Promise((resolve) => this.presence.onSync(resolve));
  }

  async join() {
    const joined = new Promise((resolve, reject) => this.channel.join().receive("ok", resolve).receive("error", reject));
    await within(`${this.name} is joined`, Promise.all([joined, this.synced]), timeout);
    return this;
  }

  get keys() {
    return this.presence.list((key) => key).sort();
  }

  async lists(count) {
    await eventually(`${this.name} lists ${count}`, () => {
      load?.checkRunning();
      return this.keys.length === count;
    }, timeout);
  }
}

/** enter joins a topic as a user who is not part of the load. */
async function enter(edge, topic, user) {
  const client = new Client(phoenix, fleet.edges[edge].socket);
  clients.push(client);
  return client.join(topic, [], { user_id: user });
}

test(`${users} users in ${topics} topics, and a presence instance that crashes`, async () => {
  const watched = [...new Set([0, 1, 2, Math.floor(topics / 2), topics - 1].filter((i) => i < topics))];
  const inTopic = (i) => Math.floor((users - i + topics - 1) / topics);
  const watchers = [];
  for (const i of watched) {
    for (const edge of [0, 1]) {
      watchers.push(Object.assign(await new Watcher(edge, `presence:bench:${i}`).join(), { i, edge, users: inTopic(i) }));
    }
  }
  const each = (check) => Promise.all(watchers.map(check));

  load = new Load();
  await each((watcher) => watcher.lists(watcher.users));
  await load.online();
  for (const { name, calls, keys } of watchers) {
    assert.deepEqual([...calls].sort(), keys.map((key) => `+${key}`), `${name}: every user must join once`);
  }
  const before = watchers.map(({ keys }) => keys);

  for (const [round, instance] of fleet.presence.entries()) {
    watchers.forEach((watcher) => (watcher.calls = []));
    await instance.stop("SIGKILL");
    await comesAndGoes(`one without ${instance.id}`);
    await instance.start();
    await comesAndGoes(`one of round ${round}`);
  }

  const report = JSON.parse(await load.end());
  load = null;
  if (process.env.SKEIN_REPORT) writeFileSync(process.env.SKEIN_REPORT, JSON.stringify(report, null, 2));
  await each((watcher) => watcher.lists(0));
  const { incomplete, spurious_joins, spurious_leaves, ghosts } = report.target.presence;
  assert.deepEqual({ incomplete, spurious_joins, spurious_leaves, ghosts }, { incomplete: 0, spurious_joins: 0, spurious_leaves: 0, ghosts: 0 });
  assert.equal(report.target.closed, 0, "no edge may close a socket");
  console.log(JSON.stringify(report.target.presence));

  // comesAndGoes checks that all lists show a user who joins and leaves, and no other changes.
  async function comesAndGoes(user) {
    const guests = await Promise.all(watched.map((i, n) => enter(n % 2, `presence:bench:${i}`, user)));
    await each((watcher) => watcher.lists(watcher.users + 1));
    await Promise.all(guests.map((guest) => guest.leave()));
    await each((watcher) => watcher.lists(watcher.users));
    watchers.forEach(({ name, calls, keys }, n) => {
      assert.deepEqual(keys, before[n], `${name}, ${user}`);
      assert.deepEqual(calls, [`+${user}`, `-${user}`], `${name}, ${user}`);
    });
    watchers.forEach((watcher) => (watcher.calls = []));
  }
});
