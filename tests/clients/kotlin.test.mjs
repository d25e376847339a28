// Runs the Kotlin examples of clients/kotlin/README.md and examples/courier, with their stores in real files.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import path from "node:path";
import { createInterface } from "node:readline";
import { json } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { Fleet, host } from "../phoenixjs/lib/fleet.mjs";
import { keyFile, sign } from "../phoenixjs/lib/signed.mjs";
import { eventually } from "../phoenixjs/lib/wait.mjs";
import { Network } from "./network.mjs";

const file = (name) => fileURLToPath(new URL(`../../${name}`, import.meta.url));
const until = (what, condition) => eventually(what, condition, 600_000); // .ci/kotlin may compile first
const token = sign({ sub: "van-7", topics: ["courier:van-7"], push: ["courier:van-7", "fleet"] });
const folder = mkdtempSync(path.join(tmpdir(), "skein-kotlin-"));

const pushes = [];
const backend = http.createServer(async (request, response) => {
  if (request.method === "GET") return response.end(token);
  pushes.push(await json(request));
  response.setHeader("content-type", "application/json").end(JSON.stringify({ reply: { status: "ok" } }));
});

let fleet, origin;
before(async () => {
  await once(backend.listen(0, host), "listening");
  origin = `http://${host}:${backend.address().port}`;
  const [, config] = readFileSync(file("docs/mobile-apps.md"), "utf8").match(/```yaml\n(.*?)```/s);
  const rooms = `namespaces:\n  - {topics: "room:*", join: open, push: relay, history: {size: 10}}`;
  fleet = new Fleet({ routers: 1, edges: 1, presence: 0, config: config.replace("secret.key", keyFile).replaceAll("http://127.0.0.1:8000", origin).replace("namespaces:", rooms) });
  await fleet.start();
});
after(async () => {
  await fleet.stop();
  backend.close().closeAllConnections();
  rmSync(folder, { recursive: true });
});

/** start runs a class, and collects the lines that it prints. */
function start(t, ...args) {
  const child = spawn(file(".ci/kotlin"), ["run", ...args], { cwd: folder, stdio: ["pipe", "pipe", "inherit"] });
  const [lines, closed] = [[], once(child, "close")];
  const kill = () => (child.kill("SIGKILL"), closed);
  createInterface(child.stdout).on("line", (line) => lines.push(line));
  t.after(kill);
  return { input: child.stdin, lines, closed, kill };
}

function stores(text) {
  const entries = readdirSync(folder, { recursive: true }).filter((name) => /[0-9a-f]{64}$/.test(name));
  return entries.some((name) => readFileSync(path.join(folder, name), "utf8").includes(text));
}

test("the chat sends the lines of a run that was killed, and a huge one fails alone", async (t) => {
  const chat = (tokenUrl) => start(t, "readme.Readme1Kt", fleet.edges[0].socket, tokenUrl, "van-7");
  const offline = chat(`file://${folder}/no-token`);
  offline.input.write("first\n");
  await until("the line in the store", () => stores("first"));
  await offline.kill();

  // The edge closes the connection while OkHttp is still writing, and that must not hide the close code.
  const { input, lines, closed } = chat(origin);
  input.write(`${"x".repeat(12 << 20)}\nlast\n`);
  const texts = () => lines.filter((line) => line.startsWith("message: ")).map((line) => JSON.parse(line.slice("message: ".length)).text);
  await until("the last line and the failure", () => texts().includes("last") && lines.includes('cannot send "message": message too large'));
  assert.deepEqual(texts(), ["first", "last"]);

  input.end();
  assert.deepEqual(await closed, [0, null]);
});

test("the courier sends positions, and delivers a job that came while there was no network", async (t) => {
  const network = await new Network(() => fleet.edges[0].host, () => {}).start();
  t.after(() => network.stop());
  const { lines } = start(t, "io.github.skeinmesh.driver.guide.GuideKt", `${network.url}/socket`, token);
  await until("the load and a position", () => lines.includes("loaded") && pushes.some(({ event }) => event === "position"));

  network.disconnect();
  await fleet.publish("courier:van-7", "job", { id: 1 });
  network.restore();
  await until("the reply to the report", () => lines.includes("delivered 1"));
  assert.deepEqual(lines.filter((line) => !line.startsWith("error: ")), ["loaded", "saved 1", "delivered 1"]);
  assert.ok(lines.includes("error: the database is locked"), "the app must show the failed save");
  assert.equal(new Set(pushes.filter(({ event }) => event === "delivered").map(({ key }) => key)).size, 1);
});
