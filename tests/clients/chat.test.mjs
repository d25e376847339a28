// Runs the three programs of docs/clients.md in one room.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { Fleet } from "../phoenixjs/lib/fleet.mjs";
import { keyFile, sign } from "../phoenixjs/lib/signed.mjs";
import { eventually } from "../phoenixjs/lib/wait.mjs";
import { Network } from "./network.mjs";

const file = (name) => fileURLToPath(new URL(`../../${name}`, import.meta.url));
const until = (what, condition) => eventually(what, condition, 600_000); // .ci/kotlin may compile first
const block = (language) => readFileSync(file("docs/clients.md"), "utf8").match(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, "s"))[1];

/** @type {Record<string, (folder: string) => string[]>} Each adds the app's own functions to a block, and returns its command. */
const languages = {
  js(folder) {
    mkdirSync(`${folder}/node_modules/@skein-mesh`, { recursive: true });
    symlinkSync(file("clients/js"), `${folder}/node_modules/@skein-mesh/client`);
    writeFileSync(`${folder}/chat.mjs`, `${block("js")}
      const items = new Map();
      const localStorage = { getItem: (key) => items.get(key) ?? null, setItem: items.set.bind(items), removeItem: items.delete.bind(items) };
      const fetchToken = () => process.env.TOKEN;
      const load = () => console.log("loaded");
      const show = (payload) => console.log(JSON.stringify(payload));
      const loggedOut = () => process.stdin.toArray();
      await chat(...process.argv.slice(2));`);
    return [process.execPath, "--experimental-websocket", "chat.mjs"];
  },
  kotlin: () => [file(".ci/kotlin"), "run", "clients.ChatKt"], // see drivers/Chat.kt
  dart(folder) {
    const packages = [{ name: "skein_client", rootUri: new URL("../../clients/dart/lib/", import.meta.url) }];
    writeFileSync(`${folder}/packages.json`, JSON.stringify({ configVersion: 2, packages }));
    writeFileSync(`${folder}/chat.dart`, `import 'dart:convert'; import 'dart:io'; ${block("dart")}
      Future<String> fetchToken() async => Platform.environment['TOKEN']!;
      void load() => print('loaded');
      void show(Object? payload) => print(jsonEncode(payload));
      Future<void> loggedOut() => stdin.drain<void>();
      Future<void> main(List<String> arguments) => chat(Uri.parse(arguments[0]), arguments[1]);`);
    return [file(".ci/tool"), "dart", "--suppress-analytics", "run", `--packages=${folder}/packages.json`, `${folder}/chat.dart`];
  },
};

test("the chats greet each other, catch up after an outage, and end at the logout", async (t) => {
  const folder = mkdtempSync(path.join(tmpdir(), "skein-chat-"));
  const fleet = new Fleet({ routers: 1, edges: 1, presence: 0, config: block("yaml").replace("secret.key", keyFile) });
  const network = await new Network(() => fleet.edges[0].host, () => {}).start();
  const chats = [];
  t.after(async () => {
    for (const { child } of chats) child.kill("SIGKILL");
    await network.stop();
    await fleet.stop();
    rmSync(folder, { recursive: true });
  });
  await fleet.start();

  async function allShow(text, from) {
    const line = JSON.stringify({ text, from });
    for (const { child, lines, expected } of chats) {
      expected.push(line);
      await until(text, () => lines.includes(line) || child.exitCode !== null);
      assert.deepEqual(lines, expected);
    }
  }

  for (const [user, prepare] of Object.entries(languages)) {
    const cwd = path.join(folder, user);
    mkdirSync(cwd);
    const [program, ...args] = prepare(cwd);
    const env = { ...process.env, TOKEN: sign({ sub: user, rooms: [1] }) };
    const child = spawn(program, [...args, `${network.url}/socket`, user], { cwd, env, stdio: ["pipe", "pipe", "inherit"] });
    const lines = [];
    createInterface(child.stdout).on("line", (line) => lines.push(line));
    chats.push({ child, lines, expected: ["loaded"], closed: once(child, "close") });
    await allShow(`Hello from ${user}`, user);
  }

  network.disconnect();
  await fleet.publish("room:1", "message", { text: "missed" });
  network.restore();
  await allShow("missed");

  for (const { child, closed } of chats) {
    child.stdin.end();
    assert.deepEqual(await closed, [0, null]);
  }
});
