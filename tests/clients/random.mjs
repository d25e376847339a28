// A random run: apps send and receive while each kind of fault happens once, in an order that the seed decides.

import { setTimeout as sleep } from "node:timers/promises";
import { issue } from "./app.mjs";
import { Driver } from "./driver.mjs";
import { generator } from "./generator.mjs";

const messagesPerRound = 10; // of each sender

/** Person is one user, with the apps that it has had. */
class Person {
  apps = [];
  requests = 0; // for tokens, since the last round

  constructor(run, name, options) {
    Object.assign(this, { run, name, options });
  }

  get app() {
    return this.apps.at(-1);
  }

  async start(options) {
    const app = await this.run.scene.create({ user: this.name, ...this.options, ...options });
    app.token = () => issue(this.name, 4 + this.requests++); // a slow client gets longer tokens
    app.connect();
    this.apps.push(app);
    await app.join(...this.run.topics);
  }

  ids(topic) {
    return this.apps.flatMap((app) => app.ids(topic));
  }

  outcome(id) {
    return this.apps.findLast(({ outcomes }) => outcomes.has(id))?.outcomes.get(id);
  }
}

class Run {
  sent = []; // in the order of each sender

  constructor(scene, seed) {
    this.scene = scene;
    this.random = generator(seed);
    this.topics = [scene.topic("room"), scene.topic("chat")];
  }

  pick(list) {
    return list[this.random(list.length)];
  }

  /** message notes a message of a person, or of the backend. */
  message(person, topic) {
    const message = { id: `${person?.name ?? "backend"}-${this.sent.length}.`, person, topic };
    this.sent.push(message);
    return message;
  }

  async traffic(person) {
    const plan = Array.from({ length: messagesPerRound }, () => [this.random(200), this.message(person, this.pick(this.topics))]);
    for (const [pause, { topic, id }] of plan) {
      await sleep(pause);
      if (person) person.app.send(topic, id);
      else await this.scene.stage.publish(topic, id);
    }
  }

  async replace(processes, signal) {
    const [process, { away }] = [this.pick(processes), this.scene.stage];
    away.add(process);
    await process.restart(signal);
    away.delete(process);
  }

  /** disturb changes the network of each app for a while. */
  async disturb(begin, end) {
    await Promise.all(this.people.map(async ({ app: { network } }) => {
      const [before, during] = [this.random(400), 200 + this.random(800)];
      await sleep(before);
      begin(network);
      await sleep(during);
      end(network);
    }));
  }

  /**
   * killApp ends a process with messages in doubt. An app that is killed between a message and the
   * write of its cursor gets that message again, so the store has to catch up first.
   */
  async killApp() {
    const [person] = this.people;
    const { app } = person;
    const next = new Driver(app.driver.command, this.scene.log).start();
    for (const topic of this.topics) {
      const cursor = await this.scene.stage.publish(topic, this.message(null, topic).id);
      await this.scene.until("the store must contain the cursor", () => app.stores(cursor));
    }
    await this.scene.until("the store must lose the messages that have a reply", () => !this.sent.some(({ id }) => app.stores(id)));
    app.network.deaf = true;
    const unsent = Array.from({ length: 6 }, () => this.message(person, this.pick(this.topics)));
    for (const { topic, id } of unsent) app.send(topic, id);
    await this.scene.until("the store must contain the unsent messages", () => unsent.every(({ id }) => app.stores(id)));
    await app.driver.kill();
    app.network.stop();
    await person.start({ driver: await next, store: { ...app.store } });
  }

  count() {
    const counts = { sent: this.sent.length, lost: 0, twice: 0, swapped: 0, unsettled: 0, failed: 0, anonymous: 0 };
    for (const person of this.people) for (const topic of this.topics) this.countReceived(counts, person, topic);
    for (const { person, id } of this.sent.filter(({ person }) => person)) {
      if (!person.outcome(id)) counts.unsettled++;
      else if (person.outcome(id).event === "failed") counts.failed++;
    }
    counts.anonymous = this.scene.stage.calls.filter(({ topic, id, user }) => this.topics.includes(topic) && !id.startsWith(`${user}-`)).length;
    return counts;
  }

  countReceived(counts, person, topic) {
    const excluded = (message) => message.person === person && topic.startsWith("chat:");
    const missing = new Map(this.sent.flatMap((message, n) => (message.topic === topic && !excluded(message) ? [[message.id, n]] : [])));
    const latest = new Map(); // of each sender
    for (const id of person.ids(topic)) {
      const n = missing.get(id);
      if (!missing.delete(id)) counts.twice++; // or the sender's own message, which it has already
      else if (n < latest.get(this.sent[n].person)) counts.swapped++;
      else latest.set(this.sent[n].person, n);
    }
    counts.lost += missing.size;
  }

  /** settle waits for the end of a round. No later message follows, which could make up for a missing one. */
  async settle() {
    const complete = () => (({ lost, unsettled }) => lost + unsettled === 0)(this.count());
    const settled = await this.scene.until("all messages must arrive", complete).then(() => true, () => false);
    for (const person of this.people) person.requests = 0;
    return settled;
  }

  async play() {
    const { driver, stage: { fleet }, log } = this.scene;
    const has = (feature) => driver.features.includes(feature);
    this.people = [
      new Person(this, "ada", has("store") ? { store: {}, driver: await new Driver(driver.command, log).start() } : {}),
      new Person(this, "bob", { mount: "/open" }),
      new Person(this, "eve", has("longpoll") ? { transport: "longpoll" } : {}),
      new Person(this, "joe", has("store") ? { store: {} } : {}),
      new Person(this, "kim", {}),
    ];
    await Promise.all(this.people.map((person) => person.start()));

    const rounds = [
      { name: "a drained edge", during: () => this.replace(fleet.edges, "SIGTERM") },
      { name: "a killed edge", during: () => this.replace(fleet.edges, "SIGKILL") },
      { name: "a stopped router", during: () => this.replace(fleet.routers, "SIGTERM") },
      { name: "a killed router", during: () => this.replace(fleet.routers, "SIGKILL") },
      { name: "lost replies", during: () => this.disturb((network) => (network.deaf = true), (network) => network.restore()) },
      { name: "no network", during: () => this.disturb((network) => network.disconnect(), (network) => network.restore()) },
      { name: "a slow network that breaks", during: () => this.disturb((network) => (network.rate = 1000), (network) => Object.assign(network, { rate: Infinity }).cut()) },
      ...(has("store") ? [{ name: "a killed app", before: () => this.killApp() }] : []),
    ];
    while (rounds.length > 0) {
      const [{ name, before, during }] = rounds.splice(this.random(rounds.length), 1);
      log(`round: ${name}`);
      await before?.();
      await Promise.all([...[null, ...this.people].map((person) => this.traffic(person)), sleep(this.random(500)).then(during)]);
      if (!(await this.settle())) return { counts: this.count(), round: name };
    }
    return { counts: this.count() };
  }
}

/** random plays one run, and returns its counts as text. It fails unless they are all 0. */
export async function random(scene, seed) {
  const run = new Run(scene, seed);
  try {
    const { counts, round } = await run.play();
    const text = JSON.stringify(counts);
    if (Object.entries(counts).some(([name, count]) => name !== "sent" && count > 0)) throw new Error(round ? `${text} after ${round}` : text);
    return text;
  } finally {
    await Promise.all((run.people?.[0].apps ?? []).map(({ driver }) => driver !== scene.driver && driver.kill()));
  }
}
