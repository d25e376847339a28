import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { Socket } from "phoenix";
import WebSocket from "ws";

async function startSkein(t, appURL) {
  const args = ["dev", "--config", "skein.yaml", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "-o", "json"];
  const skein = spawn("skein", args, { env: { ...process.env, APP_URL: appURL }, stdio: ["ignore", "pipe", "inherit"] });
  t.after(() => skein.kill());
  for await (const line of createInterface({ input: skein.stdout })) return JSON.parse(line);
  throw new Error("Skein did not start");
}

test("a customer follows only their own order", async (t) => {
  // This server stands for your app.
  const app = createServer(async (request, response) => {
    const { caller } = await json(request);
    response.setHeader("Content-Type", "application/json");
    response.end(JSON.stringify(caller.topic === "order:1" ? {} : { rejection: { reason: "not your order" } }));
  }).listen(0, "127.0.0.1");
  await once(app, "listening");
  t.after(() => app.close());
  const skein = await startSkein(t, `http://127.0.0.1:${app.address().port}`);

  const socket = new Socket(skein.socket, { transport: WebSocket });
  socket.connect();
  t.after(() => socket.disconnect());
  const join = (channel) => new Promise((resolve, reject) => channel.join().receive("ok", resolve).receive("error", reject).receive("timeout", reject));

  const order = socket.channel("order:1");
  const shipped = new Promise((resolve) => order.on("shipped", resolve));
  await join(order);
  await fetch(`http://${skein.http}/v1/publish`, { method: "POST", body: JSON.stringify({ topic: "order:1", event: "shipped", payload: { by: "bike" } }) });
  assert.deepEqual(await shipped, { by: "bike" });
  await assert.rejects(join(socket.channel("order:2")), { reason: "not your order" });
});
