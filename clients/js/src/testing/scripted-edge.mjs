// An edge that a test plays by hand, with a mocked clock.

import assert from "node:assert/strict";
import { send } from "../index.js";

export const settle = () => new Promise(setImmediate);

const mocked = new WeakSet(); // tests, which can have several edges

/** mockClock returns a function that lets time pass. */
export function mockClock(t) {
  if (!mocked.has(t)) t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  mocked.add(t);
  return (milliseconds) => (t.mock.timers.tick(milliseconds), settle());
}

/** secondsUntil lets the time of an App or an Edge pass until a condition holds. */
export async function secondsUntil(clock, condition) {
  let seconds = 0;
  for (await clock.pass(0); !condition(); await clock.pass(1000)) assert.ok(++seconds < 1000, `never: ${condition}`);
  return seconds;
}

/** secondsOf measures the next period in which a condition holds. */
export async function secondsOf(clock, condition) {
  await secondsUntil(clock, condition);
  return secondsUntil(clock, () => !condition());
}

/** Edge is the other end of a socket with one channel. */
export class Edge {
  pushes = [];
  #outcomes = [];

  constructor(t, phoenix, options = {}, prepare = () => {}) {
    this.pass = mockClock(t);
    const connected = (conn) => (this.conn = conn);
    const received = (frame) => this.#received(frame);
    class Transport {
      readyState = 0;
      send = received;
      constructor(url) {
        this.url = url;
        connected(this);
      }
      close() {
        this.readyState = 3;
      }
    }
    this.socket = new phoenix.Socket("ws://edge/socket", { transport: Transport, heartbeatIntervalMs: 1e9, reconnectAfterMs: () => 10, rejoinAfterMs: () => 10, ...options });
    this.channel = this.socket.channel("room:1");
    prepare(this.socket, this.channel);
    this.socket.connect();
  }

  #received(frame) {
    if (typeof frame !== "string") return void this.pushes.push({ frame });
    const [joinRef, ref, , event, payload] = JSON.parse(frame);
    if (event === "phx_join") [this.joinRef, this.params] = [joinRef, payload];
    else this.pushes.push({ ref, event, payload });
  }

  async join(response = {}) {
    await this.pass(10);
    if (!this.channel.joinedOnce) this.channel.join();
    this.open();
    await this.pass(this.channel.isJoining() ? 0 : 10);
    await this.reply({ ref: this.joinRef }, "ok", response);
    return this;
  }

  open() {
    this.conn.readyState = 1;
    this.conn.onopen({});
  }

  close(code = 1006, reason = "") {
    this.conn.readyState = 3;
    this.conn.onclose({ code, reason });
  }

  reply({ ref }, status = "ok", response = {}) {
    this.conn.onmessage({ data: JSON.stringify([this.joinRef, ref, "room:1", "phx_reply", { status, response }]) });
    return settle();
  }

  /** send uses each name as event and key. */
  send(names, options, payload = {}) {
    for (const name of names) {
      const note = (text) => this.#outcomes.push(`${name} ${text}`);
      send(this.channel, name, payload, { key: name, ...options }).then(() => note("ok"), (error) => note(error.reason ?? error.name));
    }
  }

  /** expect checks the refs of the new pushes without their numbers, and returns the pushes. */
  expect(...refs) {
    assert.deepEqual(this.pushes.map(({ ref }) => ref.replace(/^\d+;/, "")), refs);
    return this.pushes.splice(0);
  }

  async settled(...outcomes) {
    await settle();
    assert.deepEqual(this.#outcomes.splice(0), outcomes);
  }
}
