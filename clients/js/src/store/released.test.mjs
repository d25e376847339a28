// Today's client opens the stores that released clients have written. Each file in released/ has one key and its value
// on a line. Ada has received a message in chat:1, and has then sent numbered messages and a binary one while offline.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { describe, test } from "node:test";
import { SkeinClient } from "../index.js";
import { App, Storage } from "../testing/scripted-app.mjs";
import { settle } from "../testing/scripted-edge.mjs";

const folder = new URL("released/", import.meta.url);
const topic = "chat:1";
const cursor = "s:35eyb9bfcnxrx:1";
const getToken = () => `e30.${Buffer.from('{"sub":"ada"}').toString("base64url")}.signature`;

/** Unnamed is the client of an app that does not tell it the user. */
class Unnamed extends SkeinClient {
  connect() {
    super.connect();
  }
}

const logins = {
  "a token": { getToken, Client: Unnamed },
  "a named user": { getToken },
  "expectedUser": { getToken, expectedUser: "ada" },
  "expectedUser and a cookie": { expectedUser: "ada" },
};

function itemsOf(file) {
  const lines = readFileSync(new URL(file, folder), "utf8").trimEnd().split("\n");
  return lines.map((line) => line.match(/^(\S+) (.*)$/).slice(1));
}

/** pushesOf returns what the released client was about to send. */
function pushesOf(file) {
  const keys = itemsOf(file).flatMap(([, value]) => value.match(/\b[0-9a-z]{28}\b/g) ?? []);
  const length = /^0\.[456]\./.test(file) ? 35 : 5; // 35 messages fill three pages
  const payloads = [...Array.from({ length }, (_, n) => ({ n, text: '"ö😀"' })), [0, 255]];
  return { keys: keys.sort(), payloads };
}

function decode(frame) {
  if (Array.isArray(frame)) return frame;

  const bytes = Buffer.from(frame);
  let end = 5;
  const fields = [...bytes.subarray(1, end)].map((length) => bytes.toString("utf8", end, (end += length)));
  return [...fields, [...bytes.subarray(end)]];
}

/** accept replies to the oldest frame, and returns it. */
async function accept(app) {
  const [joinRef, ref, name, event, payload] = decode(app.frames.shift());
  const response = event === "phx_join" ? { _skein: { cursor, recovered: true, connection: "c" } } : {};
  app.write(joinRef, ref, name, "phx_reply", { status: "ok", response });
  await settle();
  return { name, event, payload, key: ref.split("key=")[1] };
}

async function admit(app) {
  await settle();
  app.conns.at(-1).onopen();
  app.write(null, null, "phoenix", "skein:user", { user: "ada" });
  await settle();
}

/** deliver replies to all frames, and returns the payloads of the joins, and the payloads and keys of the pushes. */
async function deliver(app) {
  const frames = [];
  while (app.frames.length > 0) frames.push(await accept(app));
  assert.deepEqual(app.errors, []);

  const ofTopic = (wanted) => frames.filter(({ name, event }) => name === topic && event === wanted);
  return {
    joins: ofTopic("phx_join").map(({ payload }) => payload),
    payloads: ofTopic("message").map(({ payload }) => payload),
    keys: ofTopic("message").map(({ key }) => key).sort(),
  };
}

/** visit opens the topic in a new tab. */
async function visit(t, store, login) {
  const app = new App(t, { store, ...login });
  app.client.join(topic);
  await admit(app);
  return app;
}

const leftIn = (store) => [...store.keys()].filter((key) => !/:cursor:|^skein:user$/.test(key));

for (const file of readdirSync(folder)) {
  describe(`the store ${file}`, () => {
    const { keys, payloads } = pushesOf(file);
    const expectsUser = file.includes("expected");

    for (const [name, login] of Object.entries(logins)) {
      if (expectsUser && !login.expectedUser) continue;

      test(`opens whole with ${name}`, async (t) => {
        const store = new Storage(itemsOf(file));
        const app = new App(t, { store, ...login });
        app.client.join(topic, { storeCursor: true }).enqueue("message", { n: "new" }, { key: "new" });
        await admit(app);

        const sent = await deliver(app);
        assert.deepEqual(sent.payloads, [...payloads, { n: "new" }]);
        assert.deepEqual(sent.keys, [...keys, "new"]);
        assert.equal(sent.joins[0]._skein.since, cursor);
        assert.match(sent.joins[0]._skein.connections[0], /^4T0NF0Y-QYzWCcjV\/myiwkuu7\/\d+$/);
        assert.deepEqual(leftIn(store), []);
      });
    }

    if (expectsUser) {
      test("is sent without a screen, with the parameters of its join", async (t) => {
        const app = new App(t, { store: new Storage(itemsOf(file)), ...logins.expectedUser });
        await admit(app);

        const sent = await deliver(app);
        assert.deepEqual([sent.joins[0].page, sent.payloads], [2, payloads]);
      });
    }

    if (!file.includes("listing")) {
      test("opens whole if it cannot list its keys", async (t) => {
        const { getItem, setItem, removeItem } = new Storage(itemsOf(file));
        const sent = await deliver(await visit(t, { getItem, setItem, removeItem }, logins.expectedUser));
        assert.deepEqual(sent.payloads, payloads);
      });
    }

    test("opens whole although it is full", async (t) => {
      const store = new Storage(itemsOf(file));
      store.fits = () => false;
      const app = await visit(t, store, { ...logins.expectedUser, onError() {} });
      assert.deepEqual((await deliver(app)).payloads, payloads);
    });

    test("keeps the rest of its messages, wherever a tab ends", async (t) => {
      const store = new Storage(itemsOf(file));
      await deliver(await visit(t, store, logins.expectedUser));

      let removed = 0;
      for (const items of store.copies) {
        const copy = new Storage(items);
        const rest = (await deliver(await visit(t, copy, logins.expectedUser))).payloads;
        const missing = payloads.length - rest.length;
        assert.deepEqual([rest, leftIn(copy)], [payloads.slice(missing), []]);
        assert.ok(missing <= removed + 3, `after ${removed} messages, one write has left only ${rest.length}`);
        removed = missing;
      }
      assert.equal(removed, payloads.length);
    });
  });
}
