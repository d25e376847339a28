// send and onLoad of clients/js, with a scripted edge and a mocked clock.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { resume, send } from "../../clients/js/index.js";
import { versions } from "./client.mjs";

const settle = () => new Promise(setImmediate);

/** Edge is the other end of a socket with one channel. */
class Edge {
  pushes = [];
  #outcomes = [];

  constructor(t, phoenix) {
    t.mock.timers.enable({ apis: ["setTimeout"] });
    this.pass = (milliseconds) => (t.mock.timers.tick(milliseconds), settle());
    const connected = (conn) => (this.conn = conn);
    const received = (frame) => this.#received(frame);
    class Transport {
      readyState = 0;
      send = received;
      constructor() {
        connected(this);
      }
      close() {
        this.readyState = 3;
      }
    }
    this.socket = new phoenix.Socket("ws://edge/socket", { transport: Transport, heartbeatIntervalMs: 1e9, reconnectAfterMs: () => 10, rejoinAfterMs: () => 10 });
    this.channel = this.socket.channel("room:1");
    this.socket.connect();
  }

  #received(frame) {
    if (typeof frame !== "string") return void this.pushes.push({ frame });
    const [joinRef, ref, , event, payload] = JSON.parse(frame);
    if (event === "phx_join") this.joinRef = joinRef;
    else this.pushes.push({ ref, event, payload });
  }

  async join(response = {}) {
    await this.pass(10);
    if (!this.channel.joinedOnce) this.channel.join();
    this.conn.readyState = 1;
    this.conn.onopen({});
    await this.reply({ ref: this.joinRef }, "ok", response);
    return this;
  }

  close(code = 1006) {
    this.conn.readyState = 3;
    this.conn.onclose({ code });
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

for (const [version, phoenix] of Object.entries(versions)) {
  describe(version, () => {
    test("messages wait for the join, and are repeated unchanged after a reconnect", async (t) => {
      const [edge, payload] = [new Edge(t, phoenix), { n: 1 }];
      edge.send("abc", {}, payload);
      payload.n++;
      await edge.join();
      await edge.reply(edge.expect("key=a", "next;key=b", "next;key=c")[0]);
      edge.close();
      edge.send("d");
      await edge.join();
      const pushes = edge.expect("key=b", "next;key=c", "next;key=d");
      assert.deepEqual(pushes[0].payload, { n: 1 });
      for (const push of pushes) await edge.reply(push);
      await edge.settled("a ok", "b ok", "c ok", "d ok");
      await edge.pass(60_000);
      edge.expect();
    });

    test("a message from the callback of a join does not overtake", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      edge.channel.joinPush.receive("ok", () => edge.pushes.splice(0).length > 0 && edge.send("b"));
      edge.send("a");
      edge.close();
      await edge.join();
      edge.expect("key=a", "next;key=b");
    });

    test("a temporary error begins a new round, and a final one rejects", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      edge.send("ab");
      const [a, b] = edge.expect("key=a", "next;key=b");
      await edge.reply(a, "error", { reason: "overloaded" });
      edge.send("c");
      edge.expect();
      await edge.pass(100);
      const [again] = edge.expect("key=a");
      await edge.reply(b, "error", { reason: "earlier push failed" });
      await edge.reply(again, "error", { reason: "spam" });
      await edge.reply(edge.expect("key=b", "next;key=c")[0], "conflict");
      await edge.settled("a spam", "b conflict");
    });

    test("a timeout begins a new round, and a late reply counts", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      edge.send("ab");
      const [a, b] = edge.expect("key=a", "next;key=b");
      await edge.pass(9000);
      await edge.reply(a);
      await edge.pass(9000);
      edge.expect();
      await edge.pass(1000);
      edge.expect("key=b");
      await edge.reply(b);
      await edge.settled("a ok", "b ok");
    });

    test("a signal and a closed channel reject", async (t) => {
      const [edge, stop] = [new Edge(t, phoenix), new AbortController()];
      edge.send("a", { signal: stop.signal });
      edge.send("b");
      stop.abort();
      edge.send("c", { signal: stop.signal });
      await edge.join();
      edge.expect("key=b");
      edge.channel.leave();
      edge.send("d");
      await edge.settled("a AbortError", "c AbortError", "b channel closed", "d channel closed");
    });

    test("limits reject", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      for (const key of ["", "é".repeat(65), 7]) edge.send("k", { key });
      edge.send("a".repeat(5000) + "b");
      await edge.settled("k TypeError", "k TypeError", "k TypeError", "b queue full");
      assert.equal(edge.pushes.length, 32);
    });

    test("JSON for which the edge would close the connection is rejected, and never sent", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      const nested = (levels) => (levels === 1 ? {} : { inner: nested(levels - 1) });
      const [first, second] = "😀".split("");
      for (const payload of [{ text: `cut ${first}` }, { list: [second + first] }, { [second]: 1 }, nested(513)]) edge.send("p", {}, payload);
      edge.send([first], { key: "event" });
      edge.send("k", { key: second });
      edge.send("a", {}, { text: "😀 \\ud83d", brackets: "[".repeat(600), nothing: null });
      edge.send("b", {}, nested(512));
      edge.expect("key=a", "next;key=b");
      await edge.settled(...Array(4).fill("p TypeError"), `${first} TypeError`, "k TypeError");
    });

    test("a message that the edge cannot read does not block the next one", async (t) => {
      const edge = new Edge(t, phoenix);
      edge.send("a", {}, { text: "x".repeat(2 << 20) });
      edge.send("b", {}, { text: "x".repeat(15 << 20) });
      edge.send("c");
      for (let i = 0; i < 2; i++) {
        (await edge.join()).expect("key=a");
        edge.close(1009);
      }
      (await edge.join()).expect("key=c");
      await edge.settled("b queue full", "a message too large");
    });

    test("a binary frame has its topic and event in UTF-8, and their lengths fit", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      edge.channel.topic = "café";
      send(edge.channel, "größe", Buffer.from("x"), { key: "k" });
      assert.match(Buffer.from(edge.pushes[0].frame).toString(), /key=kcafégrößex$/);
      const long = send(edge.channel, "é".repeat(128), Buffer.from("x"));
      assert.equal(edge.pushes.length, 1);
      await assert.rejects(long, TypeError);
    });

    test("a binary frame has the bytes of a view, and its key in UTF-8", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      edge.send("a", { key: "€" }, Buffer.from("-xyz-").subarray(1, 4));
      assert.match(Buffer.from(edge.pushes[0].frame).toString(), /\d;key=€room:1axyz$/);
    });

    test("onLoad is repeated until it succeeds or the channel is closed", async (t) => {
      const [edge, errors] = [new Edge(t, phoenix), []];
      let loads = 0;
      resume(edge.channel, { onLoad: () => ++loads !== 3 && Promise.reject(loads), onError: (error) => errors.push(error) });
      await edge.join();
      for (let i = 0; i < 4; i++) await edge.pass(10_000);
      assert.equal(loads, 3);
      edge.close();
      await edge.join();
      edge.channel.leave();
      await edge.pass(10_000);
      assert.deepEqual(errors, [1, 2, 4]);
    });
  });
}
