// Pages that were written for 0.4.0. The program runs one of them with some version of the package, and prints
// its outcome: node pages.mjs SCENARIO PACKAGE CLIENTS API TOKEN

import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../phoenixjs/lib/wait.mjs";

const [scenario, library, clients, api, token] = process.argv.slice(2);
const require = createRequire(new URL("../../phoenixjs/", import.meta.url));
const { Socket } = require("phoenix");
const { authenticate, identify, persist, resume, send } = await import(library);

/**
 * open returns a page whose tokens wait until it is online.
 * @param {boolean} named whether the page names its user
 */
function open(named) {
  const socket = new Socket(`ws://${clients}/socket`, { transport: require("ws"), timeout: 60_000 });
  const page = { socket, room: socket.channel("room:1") };
  const online = new Promise((resolve) => (page.goOnline = () => resolve(token)));
  if (named) identify(socket, () => "ada");
  authenticate(socket, () => online, { param: "token" });
  return page;
}

/** settle lets all work end that waits neither for the network nor for a pause. It counts turns, and not time. */
async function settle() {
  for (let turn = 0; turn < 50; turn++) await sleep(0);
}

/** @param {Map<string, string>} items */
function storeOf(items) {
  return {
    getItem: (key) => items.get(key) ?? null,
    setItem: (key, value) => items.set(key, value),
    removeItem: (key) => items.delete(key),
  };
}

/**
 * restore opens a page without a network, after an earlier one has left a message in the store.
 * @param {boolean} named
 */
async function restore(named) {
  const earlier = open(named);
  const items = new Map();
  persist(earlier.room, storeOf(items));
  earlier.socket.connect();
  earlier.goOnline();
  earlier.room.join();
  await send(earlier.room, "message", { text: "sent" });
  earlier.socket.conn.send = () => {}; // the network is lost
  send(earlier.room, "message", { text: "left behind" }).catch(() => {});
  await eventually("the store has the message", () => [...items.values()].join().includes("left behind"));
  await settle();

  const page = open(named);
  let shown = false;
  const onRestore = ({ payload }) => (shown ||= payload.text === "left behind");
  persist(page.room, storeOf(new Map(items)), { onRestore });
  page.socket.connect();
  page.room.join();
  await settle();
  if (shown) return "shown before the token";
  page.goOnline();
  await eventually("the page shows the message", () => shown);
  return "shown after the token";
}

/**
 * reconnect sends a message, and disconnects before the first token, as an app does that goes to the background.
 * @param {boolean} named
 */
async function reconnect(named) {
  const page = open(named);
  page.socket.connect();
  page.room.join();
  const outcome = send(page.room, "message", { text: "hello" }).then(() => "sent", (error) => error.reason);
  await settle();
  page.socket.disconnect();
  await settle();
  page.goOnline();
  await settle();
  page.socket.connect();
  return outcome;
}

/** listenerThrows receives a message that its listener cannot handle, and then another one. */
async function listenerThrows() {
  const page = open(false);
  const bug = new Error("a bug in the page");
  let reloads = false;
  let latest = 0;
  process.on("uncaughtException", (error) => { // a browser only logs it
    if (error !== bug) throw error;
  });
  resume(page.room, { onGap: () => (reloads = true), onError: () => {} });
  page.room.on("message", ({ n }) => {
    latest = n;
    if (n === 1) throw bug;
  });
  // As in a browser, an exception does not end the connection.
  const { onConnMessage } = page.socket;
  page.socket.onConnMessage = (message) => queueMicrotask(() => onConnMessage.call(page.socket, message));
  page.socket.connect();
  page.goOnline();
  await new Promise((resolve) => page.room.join().receive("ok", resolve));
  for (const n of [1, 2]) {
    const body = JSON.stringify({ topic: "room:1", event: "message", payload: { n } });
    await (await fetch(`http://${api}/v1/publish`, { method: "POST", body })).text();
    await eventually(`message ${n} arrives`, () => latest === n);
  }
  // 0.5.0 calls onGap after its first pause between joins. Timers fire in order, so this one follows on any machine.
  await sleep(3000);
  await settle();
  return reloads ? "the page reloads" : "the page stays";
}

const scenarios = {
  "restore": () => restore(false),
  "restore with a named user": () => restore(true),
  "reconnect": () => reconnect(false),
  "reconnect with a named user": () => reconnect(true),
  "a listener throws": listenerThrows,
};
setTimeout(() => {
  throw new Error(`${scenario} has no outcome`);
}, 120_000);
console.log(await scenarios[scenario]());
process.exit(0);
