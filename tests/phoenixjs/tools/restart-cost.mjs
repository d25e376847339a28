// Measures a restart of skein serve with clients of phoenix.js, for tests/bench/README.md:
// node restart-cost.mjs [FOLDER ...]. Each folder has a program skein. SKEIN_CLIENTS lists the numbers of clients.

import { fork, spawn } from "node:child_process";
import console from "node:console";
import { once } from "node:events";
import path from "node:path";
import process from "node:process";
import { Socket } from "phoenix";
import WebSocket from "ws";
import { addresses, binaries } from "../lib/fleet.mjs";
import { eventually, within } from "../lib/wait.mjs";

/**
 * @param {string} folder
 * @param {string} listen
 * @returns {Promise<() => Promise<void>>} A function that stops the server, which is ready.
 */
async function serve(folder, listen) {
  const ports = ["grpc", "http", "presence-grpc", "admin", "dashboard"].map((name) => `--${name}=127.0.0.1:0`);
  const rules = ["--namespaces", "[{topics: 'room:*', join: open, push: relay}]", "--api-keys=[]"];
  const flags = ["--listen", listen, ...ports, ...rules, "--log-level", "error", "-o", "json"];
  const child = spawn(path.join(folder, "skein"), ["serve", ...flags], { stdio: ["ignore", "pipe", "inherit"] });
  const kill = child.kill.bind(child, "SIGKILL");
  process.on("exit", kill);
  await within("the server is ready", once(child.stdout, "data"));
  return async () => {
    child.kill("SIGTERM");
    await within("the server has stopped", once(child, "exit"));
    process.off("exit", kill);
  };
}

/**
 * Restarts a server when the parent sends a message. It has its own process, because thousands of clients would delay it.
 * @param {string} folder
 * @param {string} listen
 * @returns {Promise<void>}
 */
async function supervise(folder, listen) {
  process.on("disconnect", () => process.exit());
  const stop = await serve(folder, listen);
  process.send("ready");
  await once(process, "message");
  const began = Date.now();
  await stop();
  const exit = Date.now() - began;
  await serve(folder, listen);
  process.send({ began, exit, ready: Date.now() - began });
}

/**
 * @param {string} folder
 * @param {number} clients
 * @param {boolean} silent Adds a client that no longer reads, like a phone without a network.
 * @returns {Promise<object>} The milliseconds since SIGTERM.
 */
async function measure(folder, clients, silent) {
  const [listen = ""] = await addresses(1);
  const supervisor = fork(process.argv[1], [folder, listen]);
  await within("the start", once(supervisor, "message"));
  /** @type {Map<Socket, number>} */
  const joined = new Map();
  for (let n = 1; n <= clients; n++) {
    const socket = new Socket(`ws://${listen}/socket`, { transport: WebSocket });
    socket.connect();
    socket.channel(`room:${n % 100}`).join().receive("ok", () => joined.set(socket, Date.now()));
    if (n % 500 === 0 || n === clients) await eventually("the clients have joined", () => joined.size === n);
  }
  const further = new WebSocket(`ws://${listen}/socket/websocket?vsn=2.0.0`);
  await once(further, "open");
  if (silent) further.pause();

  joined.clear();
  supervisor.send("restart");
  const [{ began, exit, ready }] = await within("the restart", once(supervisor, "message"));
  await eventually("the clients are back", () => joined.size === clients);
  const back = [...joined.values()].map((at) => at - began);

  further.terminate();
  for (const socket of joined.keys()) socket.disconnect();
  supervisor.disconnect();
  await once(supervisor, "exit");
  return { folder, clients, silent, exit, ready, "half are back": back[clients >> 1], "all are back": back.at(-1) };
}

if (process.send) {
  await supervise(process.argv[2], process.argv[3]);
} else {
  const rows = [];
  for (const folder of process.argv.length > 2 ? process.argv.slice(2) : [binaries]) {
    for (const clients of (process.env.SKEIN_CLIENTS ?? "20,5000").split(",")) {
      for (const silent of [false, true]) rows.push(await measure(folder, Number(clients), silent));
    }
  }
  console.table(rows);
  process.exit();
}
