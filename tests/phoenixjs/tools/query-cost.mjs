// Measures what the queries of a busy topic cost an app: node query-cost.mjs [PAGES ...]
// The app has its own process, and serves 100 requests a second. Each page has its own connection to a real edge.
// SKEIN_SECONDS is the length of the burst of 20 changes a second, SKEIN_QUERIES the number of queries in a page,
// and SKEIN_QUEUE the number of waiting requests above which the app responds with 503.

import { fork } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import WebSocket from "ws";
import { SkeinClient } from "../../../clients/js/index.js";
import { Fleet } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

const seconds = Number(process.env.SKEIN_SECONDS ?? 60);
const queriesPerPage = Number(process.env.SKEIN_QUERIES ?? 1);
const queue = Number(process.env.SKEIN_QUEUE ?? Infinity);
const serviceTime = 10;

/** serveApp responds to one request at a time with the moment at which it has read its data. */
async function serveApp() {
  let free = 0;
  const server = createServer((_, response) => {
    const wait = Math.max(free - Date.now(), 0);
    if (wait / serviceTime > queue) return void response.writeHead(503).end();
    const readAt = Date.now() + wait;
    free = readAt + serviceTime;
    setTimeout(() => response.end(String(readAt)), wait + serviceTime);
  }).listen({ host: "127.0.0.1", port: 0, backlog: 8192 });
  server.keepAliveTimeout = 600_000;
  await once(server, "listening");
  process.on("disconnect", () => process.exit());
  process.send(`http://127.0.0.1:${server.address().port}`);
}

/** probe sends five other requests a second for some time. It returns their sorted durations, and the rejections. */
async function probe(app, milliseconds) {
  const requests = [];
  for (const end = Date.now() + milliseconds; Date.now() < end; await sleep(200)) {
    const began = Date.now();
    requests.push(fetch(app).then(async (response) => (await response.text(), response.ok && Date.now() - began)));
  }
  const results = await Promise.all(requests);
  const times = results.filter((time) => time !== false).sort((a, b) => a - b);
  return { times, rejected: results.length - times.length };
}

/** openPages opens them more slowly than the app serves them. */
async function openPages(count, socket, topic, app) {
  const clients = [];
  const queries = [];
  while (clients.length < count) {
    const client = new SkeinClient(socket, { transport: WebSocket, onError() {} });
    client.connect();
    clients.push(client);
    for (let i = 0; i < queriesPerPage; i++) queries.push(client.query(topic, { load: app, refresh: 600_000 }));
    await sleep(1.5 * serviceTime * queriesPerPage);
  }
  await eventually("the pages have loaded", () => queries.every(({ status }) => status === "current"));
  return { clients, queries };
}

async function measure(fleet, app, pages) {
  const topic = `project:${pages}`;
  const { clients, queries } = await openPages(pages, fleet.edges[0].socket, topic, app);
  let changedAt = 0;
  async function change() {
    changedAt = Date.now();
    const body = JSON.stringify({ topic, event: "changed", payload: {} });
    const response = await fetch(`http://${fleet.routers[0].http}/v1/publish`, { method: "POST", body });
    if (!response.ok) throw new Error(`publish: ${await response.text()}`);
    await response.arrayBuffer();
  }
  let flips = 0;
  for (const query of queries) {
    let shown = query.status;
    query.onChange(() => ([flips, shown] = [flips + Number(query.status !== shown), query.status]));
  }

  const rows = [];
  async function phase(name, milliseconds) {
    flips = 0;
    const delays = monitorEventLoopDelay();
    delays.enable();
    const { times, rejected } = await probe(app, milliseconds);
    delays.disable();
    const stall = Math.round(delays.max / 1e6);
    const [median, longest] = [times[times.length >> 1], times.at(-1)];
    rows.push({ pages, phase: name, median, longest, rejected, stall, "status changes": flips });
  }
  async function allShown() {
    while (queries.some(({ data }) => data < changedAt)) await sleep(20);
    return Date.now() - changedAt;
  }

  await phase("idle", 2000);
  const burst = setInterval(change, 50);
  await phase("burst, first half", 500 * seconds);
  await phase("burst, second half", 500 * seconds);
  clearInterval(burst);
  rows.at(-1)["all pages right after"] = await allShown();
  await sleep(15_000); // the topic becomes calm
  await change();
  const [shownAfter] = await Promise.all([allShown(), phase("single change", 3000)]);
  rows.at(-1)["all pages right after"] = shownAfter;
  await Promise.all(clients.map((client) => client.close()));
  return rows;
}

if (process.send) {
  await serveApp();
} else {
  const config = '{api_keys: [], namespaces: [{topics: "project:*", join: open, push: deny, history: {size: 100}}]}';
  const fleet = new Fleet({ routers: 1, presence: 0, edges: 1, http: true, config });
  const child = fork(process.argv[1]);
  try {
    const [[app]] = await Promise.all([once(child, "message"), fleet.start()]);
    const rows = [];
    for (const pages of process.argv.length > 2 ? process.argv.slice(2) : [200, 2000]) {
      rows.push(...(await measure(fleet, app, Number(pages))));
    }
    console.log("The median and the longest time of the app's other requests; all times are in milliseconds.");
    console.log("A long stall of the process with the pages bunches their loads, and spoils the row.");
    console.table(rows);
  } finally {
    child.kill();
    await fleet.stop();
  }
}
