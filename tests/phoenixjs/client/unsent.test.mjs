// send and onLoad of clients/js, with a scripted edge and a mocked clock.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { SkeinClient, authenticate, resume, send } from "../../../clients/js/src/index.js";
import { versions } from "../lib/client.mjs";
import { Edge } from "../../../clients/js/src/testing/scripted-edge.mjs";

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

    test("a push that is under way is not repeated on its join", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      edge.send("ab");
      const pushes = edge.expect("key=a", "next;key=b");
      for (const push of pushes) {
        await edge.pass(600_000);
        edge.expect();
        await edge.reply(push);
      }
      await edge.settled("a ok", "b ok");
    });

    test("a refused push waits for its retry time, also across a reconnect", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      edge.send("a");
      await edge.reply(edge.expect("key=a")[0], "error", { reason: "overloaded", retry_after_ms: 8000 });
      edge.close();
      await edge.join();
      await edge.pass(7980);
      edge.expect();
      await edge.pass(2020);
      edge.expect("key=a");
    });

    test("a refused join waits for its retry time, up to a limit", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      edge.send("a");
      edge.channel.trigger("phx_error", {});
      await edge.pass(10);
      for (const [asked, least, most] of [[8000, 8000, 10_000], [1e12, 60_000, 75_000], ["soon", 10, 10]]) {
        const { joinRef } = edge;
        await edge.reply({ ref: joinRef }, "error", { reason: "overloaded", retry_after_ms: asked });
        await edge.pass(least - 1);
        assert.equal(edge.joinRef, joinRef);
        for (let waited = least; waited <= most && edge.joinRef === joinRef; waited += 1) t.mock.timers.tick(1);
        assert.notEqual(edge.joinRef, joinRef);
      }
    });

    test("a socket that the edge rejects calls onError, as after a failed handshake", async (t) => {
      t.mock.method(console, "error", () => {});
      const errors = [];
      const edge = await new Edge(t, phoenix, {}, (_, channel) => resume(channel)).join();
      edge.socket.onError(({ code }) => errors.push(code));
      edge.close(4403, '{"reason":"unauthorized"}');
      assert.deepEqual(errors, [4403]);
    });

    test("a SkeinClient reconnects the socket of a hidden page", async (t) => {
      const edge = await new Edge(t, phoenix, {}, (socket) => new SkeinClient(socket).connect()).join();
      const { conn } = edge;
      Object.defineProperty(edge.socket, "pageHidden", { value: true });
      edge.close();
      await edge.pass(100);
      assert.notEqual(edge.conn, conn);
    });

    test("a refused connection waits for its retry time, keeps its token, and does not fall back", async (t) => {
      let requests = 0;
      const edge = new Edge(t, phoenix, { longPollFallbackMs: 2500 }, (socket) => authenticate(socket, () => `token-${++requests}`));
      await edge.pass(0);
      const { conn } = edge;
      assert.match(conn.url, /&_skein_wait=1&_skein_identify=1$/);
      edge.open();
      edge.close(4429, JSON.stringify({ reason: "overloaded", retry_after_ms: 8000 }));
      await edge.pass(7999);
      assert.equal(edge.socket.conn, conn);
      await edge.pass(2001);
      assert.notEqual(edge.conn, conn);
      assert.equal(requests, 1);
    });

    test("a refused poll waits for its retry time", async (t) => {
      t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
      let polls = 0;
      t.mock.method(phoenix.LongPoll.prototype, "ajax", (...args) => args.at(-1)({ status: 500, reason: "overloaded", retry_after_ms: ++polls * 8000 }));
      const socket = new phoenix.Socket("ws://edge/socket", { transport: phoenix.LongPoll, reconnectAfterMs: () => 10 });
      socket.connect();
      resume(socket.channel("room:1"));
      for (const [until, expected] of [[7990, 1], [12_000, 2]]) {
        while (Date.now() < until) t.mock.timers.tick(10);
        assert.equal(polls, expected);
      }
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

    test("a suspect travels alone, and a reply clears it", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      edge.send("a", {}, { text: "x".repeat(1000) });
      edge.send("b");
      edge.expect("key=a", "next;key=b");
      edge.close(1009);
      await edge.join();
      await edge.reply(edge.expect("key=a")[0]);
      await edge.reply(edge.expect("key=b")[0]);
      await edge.settled("a ok", "b ok");
    });

    test("no message is blamed for a plain push that is too large", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      edge.send("a");
      for (let i = 0; i < 3; i++) {
        edge.channel.push("photo", { text: "x".repeat(1000) });
        edge.close(1009);
        await edge.join();
      }
      await edge.settled();
    });

    test("send needs no TextEncoder", async (t) => {
      const edge = await new Edge(t, phoenix).join();
      const { TextEncoder } = globalThis;
      t.after(() => Object.assign(globalThis, { TextEncoder }));
      delete globalThis.TextEncoder;
      edge.send("é");
      edge.expect("key=é");
    });

    test("the cursor stays before a gap until the latest load has succeeded", async (t) => {
      const [edge, loads] = [new Edge(t, phoenix), []];
      const position = resume(edge.channel, { since: "s:1:1", onLoad: () => new Promise((resolve) => loads.push(resolve)) });
      for (const cursor of ["s:1:5", "s:1:9"]) {
        await edge.join({ _skein: { cursor, recovered: false } });
        edge.close();
      }
      assert.equal(edge.params._skein.since, "s:1:5");
      for (const [i, expected] of ["s:1:1", "s:1:9"].entries()) {
        loads[i]();
        await edge.pass(0);
        assert.equal(position.cursor, expected);
      }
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
