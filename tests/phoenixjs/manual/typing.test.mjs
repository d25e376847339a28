// The configuration and the script of the typing indicator in docs/presence.md, with real processes and the pages'
// own clocks.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import WebSocket from "ws";
import { SkeinClient } from "../../../clients/js/index.js";
import { blocks, evaluate } from "../lib/blocks.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const block = (language) => blocks("docs/presence.md", language).find((code) => code.includes("typing"));
const [rules, script] = [block("yaml"), block("js")];
const fleet = new Fleet({ routers: 1, edges: 1, presence: 0, config: rules.replace("secret.key", keyFile) });
before(() => fleet.start());
after(() => fleet.stop());

/** A Page runs the script. Its time passes only in `wait`. */
class Page {
  /** @type {string[]} the users whom the page shows as typing */
  shown = [];
  received = 0;
  #now = 0;
  #input = new EventTarget();
  /** @type {Set<{at: number, callback: () => void}>} */
  #timers = new Set();

  /**
   * @param {import("node:test").TestContext} t
   * @param {string} user
   * @param {number[]} rooms
   */
  constructor(t, user, rooms = [1]) {
    const getToken = async () => sign({ sub: user, rooms });
    const client = new SkeinClient(fleet.edges[0].socket, { transport: WebSocket, getToken, onError() {} });
    client.connect();
    t.after(() => client.close());

    this.channel = evaluate(script, {
      client, user,
      input: this.#input,
      showTyping: (users) => (this.shown = users),
      performance: { now: () => this.#now },
      setTimeout: (callback, delay) => this.#schedule(callback, delay),
      clearTimeout: (timer) => this.#timers.delete(timer),
    }, "channel").channel;
    this.channel.on("typing", () => this.received++);
  }

  /** @type {(callback: () => void, delay: number) => object} */
  #schedule(callback, delay) {
    const timer = { at: this.#now + delay, callback };
    this.#timers.add(timer);
    return timer;
  }

  type() {
    this.#input.dispatchEvent(new Event("input"));
  }

  /** @type {(milliseconds: number) => void} */
  wait(milliseconds) {
    this.#now += milliseconds;
    for (const timer of this.#timers) {
      if (timer.at > this.#now) continue;
      this.#timers.delete(timer);
      timer.callback();
    }
  }
}

/** @type {(...pages: Page[]) => Promise<unknown>} */
const joined = (...pages) => eventually("the joins", () => pages.every(({ channel }) => channel.state === "joined"));

test("other users see who is typing, until 5 s after the last event", async (t) => {
  const [ada, adasOtherTab, bob] = ["ada", "ada", "bob"].map((user) => new Page(t, user));
  await joined(ada, adasOtherTab, bob);

  ada.type();
  await eventually("the event", () => bob.received === 1 && adasOtherTab.received === 1);
  assert.deepEqual([ada.shown, adasOtherTab.shown, bob.shown], [[], [], ["ada"]]);

  for (const page of [ada, bob]) page.wait(2000);
  ada.type();
  await eventually("the second event", () => bob.received === 2);
  bob.wait(4999);
  assert.deepEqual(bob.shown, ["ada"]);
  bob.wait(1);
  assert.deepEqual(bob.shown, []);
});

test("a page pushes at most every 2 s, and a key before its join does not count", async (t) => {
  const ada = new Page(t, "ada");
  const push = t.mock.method(ada.channel, "push");
  ada.type();
  await joined(ada);

  for (let key = 0; key < 50; key++) {
    ada.type();
    ada.wait(100);
  }
  assert.deepEqual(push.mock.calls.map(({ result }) => result), [false, true, true, true]);
});

test("a user of another room cannot join", async (t) => {
  const { channel } = new Page(t, "eve", [2]);
  await eventually("the rejection", () => channel.error?.reason === "not allowed for this user");
});
