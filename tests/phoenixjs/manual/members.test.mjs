// The recipe of docs/members.md for rooms that the backend decides, with tokens whose claim lists the rooms.

import assert from "node:assert/strict";
import { test } from "node:test";
import WebSocket from "ws";
import { SkeinClient } from "../../../clients/js/index.js";
import { blocks, evaluate } from "../lib/blocks.mjs";
import { Fleet } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const config = `
connect: token
token_secrets: ${keyFile}
api_keys: []
namespaces:
  - {topics: "user:{sub}", push: deny, history: {size: 2}}
  - {topics: "room:{rooms}", push: relay, history: {size: 2}}`;

test("a page joins and leaves the rooms of its user, also after a gap", async (t) => {
  const fleet = await new Fleet({ routers: 1, edges: 1, presence: 0, http: true, config }).start();
  const rooms = new Set([1]);
  const getToken = () => sign({ sub: "ada", rooms: [...rooms] });
  const client = new SkeinClient(fleet.edges[0].socket, { transport: WebSocket, getToken, onError() {} });
  t.after(() => client.close().finally(() => fleet.stop()));
  client.connect();

  const channels = [];
  const openRoom = (topic) => channels[channels.push({ topic, handle: client.join(topic) }) - 1].handle;
  const list = (topic, options) => client.list(topic, { ...options, load: () => [...rooms].map((id) => ({ id })) });
  const scope = { client: { list }, user: "ada", openRoom };
  const [invitation, comeback] = blocks("docs/members.md", "js");
  const { joined, rooms: roomList } = evaluate(invitation, scope, "joined, rooms");

  const open = () => channels.filter(({ handle }) => handle.state !== "closed")
    .map(({ topic, handle }) => `${topic} ${handle.state}`);
  const has = (...ids) => eventually(`the rooms ${ids}`, () =>
    String(open().sort()) === String(ids.map((id) => `room:${id} joined`)));
  const call = async (route, body) => {
    const request = { method: "POST", body: JSON.stringify(body) };
    const response = await fetch(`http://${fleet.routers[0].http}/v1/${route}`, request);
    assert.equal(response.status, 200);
  };
  const notify = (payload) => call("publish", { topic: "user:ada", event: "room", payload });
  const invite = (id) => rooms.add(id) && notify({ id });
  const close = (id) => call("channels/close", { topic: `room:${id}`, user: "ada" });
  const remove = (id) => rooms.delete(id) && close(id).then(() => notify({ id, deleted: true }));

  await has(1);
  await invite(2);
  await has(1, 2);
  await remove(1);
  await eventually("the page has dropped the room", () => !joined.has("room:1"));
  await has(2);

  await close(2); // as if a removal and an invitation had arrived in one burst
  await has();
  await invite(2);
  await has(2);

  client.disconnect();
  await remove(2);
  for (const id of [3, 4]) await invite(id);
  client.connect();
  await has(3, 4);

  await invite(7);
  const { chat } = evaluate(comeback, { ...scope, rooms: roomList }, "chat");
  await eventually("the chat", () => chat.status === "current");
  for (const isImpatient of [false, true]) {
    await remove(7);
    await eventually("the removal", () => chat.channel.state === "closed" && !joined.has("room:7"));
    if (isImpatient) {
      await chat.reload(); // the old token would still allow the join
      await assert.rejects(chat.channel.send("typing"), { reason: "channel closed" });
    }
    await invite(7);
    await eventually("the return", () => chat.status === "current");
    await chat.channel.send("typing");
  }
});
