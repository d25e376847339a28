// A logout while a client is between two real edges. The test holds the client's next handshake until it is done.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";
import WebSocket from "ws";
import { SkeinClient, follow } from "../../../clients/js/index.js";
import { Fleet, host, run } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const config = `
sse: true
connect: token
token_secrets: [${keyFile}]
api_keys: []
namespaces: [{topics: feed, join: open, push: relay, history: {size: 10}}]
`;

async function listen(server) {
  await once(server.listen(0, host).unref(), "listening");
  return `http://${host}:${server.address().port}`;
}

const kinds = {
  socket(url, getToken, note) {
    const onError = ({ reason }) => note(reason);
    const client = new SkeinClient(`${url}/socket`, { transport: WebSocket, getToken, onError });
    const channel = client.join("feed");
    channel.on("entry", () => note("entry"));
    channel.onChange(() => channel.state === "joined" && note("joined"));
    client.connect();
    return client;
  },
  stream: (url, getToken, note) => follow(`${url}/socket/sse?topic=feed`, getToken, {
    "entry": () => note("entry"),
    "skein:joined": () => note("joined"),
    "skein:rejected": ({ payload }) => note(payload.reason),
    "skein:user": () => note("greeting"),
  }),
};

for (const [kind, open] of Object.entries(kinds)) {
  test(`a moved ${kind} asks for a token only if its user was disconnected meanwhile`, async (t) => {
    const edge = ["--drain-spread", "0s"];
    const fleet = await new Fleet({ routers: 1, edges: 2, presence: 1, http: true, config, edge }).start();
    const [loggedIn, requests, seen] = [new Set(["ada", "bob", "eve"]), { ada: 0, bob: 0, eve: 0 }, new Set()];
    const backend = await listen(http.createServer((request, response) => {
      const user = request.url.slice(1);
      requests[user]++;
      response.writeHead(loggedIn.has(user) ? 200 : 401).end(sign({ sub: user }));
    }));
    let target = fleet.edges[0];
    const balancer = await listen(net.createServer(async (socket) => {
      socket.on("error", () => {});
      const { hostname, port } = new URL((await target).url);
      pipeline(socket, net.connect(port, hostname), socket, () => {});
    }));
    const noteOf = (user) => (event) => seen.add(`${user} ${event}`);
    const clients = [...loggedIn].map((user) => open(balancer, `${backend}/${user}`, noteOf(user)));
    t.after(() => clients.forEach((client) => client.close()));
    t.after(() => fleet.stop());
    await eventually("the joins", () => seen.size === 3);

    // Ada logs out here, and Eve on another device.
    const [router] = fleet.routers;
    const top = () => run("skein", ["top", "--once", "--presence", fleet.presence[0].grpc]);
    await eventually("the reports of the edges", async () => /edge-a[^]*edge-b/.test(await top()));
    target = run("skein", ["drain", "edge-a", "--presence", fleet.presence[0].grpc]).then(async () => {
      loggedIn.delete("ada");
      for (const user of ["ada", "eve"]) {
        const [headers, body] = [{ "content-type": "application/json" }, JSON.stringify({ user })];
        const response = await fetch(`http://${router.http}/v1/disconnect`, { method: "POST", headers, body });
        assert.equal((await response.json()).connections, 0);
      }
      return fleet.edges[1];
    });
    await eventually("the checks", () => seen.has("ada logged out") && requests.eve === 2);
    await fleet.publish("feed", "entry", {});
    await eventually("the message", () => seen.has("bob entry") && seen.has("eve entry"));
    assert.deepEqual([requests.bob, requests.eve], [1, 2]);
    assert.deepEqual([seen.has("ada entry"), seen.has("eve greeting")], [false, false]);
  });
}

test("an edge advises a check if it is younger than the absence, or cannot read that time", async (t) => {
  const fleet = await new Fleet({ routers: 1, edges: 1, presence: 0, config }).start();
  t.after(() => fleet.stop());
  for (const [away, advised] of [[0, undefined], [3_600_000, true], [-1, true], ["1e99", true]]) {
    const query = `vsn=2.0.0&_skein_identify=1&_skein_away=${away}&token=${sign({ sub: "ada" })}`;
    const socket = new WebSocket(`${fleet.edges[0].url}/socket/websocket?${query}`);
    const [frame] = await once(socket, "message");
    socket.terminate();
    assert.equal(JSON.parse(frame)[4].check_login, advised, `after ${away} ms`);
  }
});
