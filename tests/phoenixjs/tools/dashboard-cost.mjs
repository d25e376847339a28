// Measures what the dashboard costs, for tests/bench/README.md: npm run dashboard-cost. It needs Linux.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as pass } from "node:timers/promises";
import WebSocket from "ws";
import { Fleet } from "../lib/fleet.mjs";
import { Swarm, Weights } from "../lib/swarm.mjs";

const seconds = 40; // less than the idle timeout, so pages need no heartbeats
const fleet = new Fleet({ presence: 2, edges: 4, dashboard: true });
const swarm = new Swarm(new Weights(fleet));

/** usage returns the CPU time of a process in 1/100 s, and its resident memory in MiB. */
function usage({ pid }) {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(" ").map(Number);
  return { cpu: fields[13] + fields[14], memory: Math.round(fields[23] / 256) };
}

/** openPage joins the topic of the first page with compression, as browsers do. It returns the TCP socket. */
async function openPage() {
  const base = `${fleet.presence[0].dashboard}/dashboard`;
  const { token } = await (await fetch(`http://${base}/session.json`)).json();
  const socket = new WebSocket(`ws://${base}/socket/websocket?vsn=2.0.0`, ["phoenix", `base64url.bearer.phx.${btoa(token).replaceAll("=", "")}`]);
  const [[response]] = await Promise.all([once(socket, "upgrade"), once(socket, "open")]);
  socket.send(JSON.stringify(["1", "1", "fleet", "phx_join", {}]));
  await once(socket, "message");
  return response.socket;
}

async function measure(clients, pages) {
  await swarm.grow(clients);
  const sockets = await Promise.all(Array.from({ length: pages }, openPage));
  await pass(5000);
  const processes = [fleet.presence[0], fleet.routers[0], fleet.edges[0]];
  const received = () => sockets[0]?.bytesRead ?? 0;
  const [before, bytes] = [processes.map(usage), received()];
  await pass(seconds * 1000);
  const cells = processes.map(usage).map(({ cpu, memory }, i) => `${((cpu - before[i].cpu) / seconds).toFixed(2)} %, ${memory} MiB`);
  console.log(`| ${clients} | ${pages} | ${cells.join(" | ")} | ${Math.round((received() - bytes) / seconds)} |`);
  for (const socket of sockets) socket.destroy();
}

try {
  await fleet.start();
  console.log("| clients | pages | presence | router | edge | bytes per second and page |");
  for (const clients of [10, 10_000]) {
    for (const pages of [0, 20]) await measure(clients, pages);
  }
} finally {
  swarm.stop();
  await fleet.stop();
}
