// Measures a burst of 1,000 messages, each in its own task, into live lists of two sizes: node list-cost.mjs

import { SkeinClient } from "../../../clients/js/index.js";

const messages = 1000;
const nextTask = () => new Promise(setImmediate);

/** burst returns the milliseconds of CPU time until a listener has seen the last message, and its number of calls. */
async function burst(size) {
  const socket = { close() {}, send: (data) => setImmediate(reply, JSON.parse(data)) };
  const write = (...frame) => socket.onmessage({ data: JSON.stringify(frame) });
  const reply = ([joinRef, ref, topic]) => write(joinRef, ref, topic, "phx_reply", { status: "ok", response: {} });
  function transport() {
    setImmediate(() => socket.onopen());
    return socket;
  }
  const row = (id, version) => ({ id, version, rank: Math.random() });
  const client = new SkeinClient("ws://edge/socket", { transport });
  client.connect();
  const load = () => Array.from({ length: size }, (_, id) => row(id, 0));
  const list = client.list("room:1", { event: "item", sort: "rank", load });
  while (list.status !== "current") await nextTask();

  let calls = 0;
  const shown = new Promise((resolve) => list.onChange(() => {
    calls++;
    if (list.items.some(({ version }) => version === messages)) resolve();
  }));
  const before = process.cpuUsage();
  for (let version = 1; version <= messages; version++) {
    write(null, null, "room:1", "item", row(Math.floor(Math.random() * size * 1.2), version));
    await nextTask();
  }
  await shown;
  const { user, system } = process.cpuUsage(before);
  await client.close();
  return { time: (user + system) / 1000, calls };
}

const results = new Map([[1000, []], [10_000, []]]);
for (let run = 0; run < 15; run++) for (const [size, runs] of results) runs.push(await burst(size));
const [small, large] = Array.from(results, ([size, runs]) => {
  const { time, calls } = runs.sort((a, b) => a.time - b.time)[runs.length >> 1];
  console.log(`${size} items: ${time.toFixed(1)} ms of CPU time, ${calls} calls of the listener`);
  return time;
});
console.log(`ratio: ${(large / small).toFixed(1)}`);
