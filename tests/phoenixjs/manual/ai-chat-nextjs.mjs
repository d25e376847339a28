// Follows examples/ai-chat/nextjs.md in an empty Next.js app, and uses the result in Chromium. tests/workspace runs it,
// and has the packages that the guide installs.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { blocks } from "../lib/blocks.mjs";
import { Browser } from "../lib/browser.mjs";
import { addresses, binaries, host } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";
import { counted, Device, photo, responds } from "./ai-chat-app.mjs";

const guide = "examples/ai-chat/nextjs.md";
const root = path.join(import.meta.dirname, "../../..");
const [install, copy, prepare, serve, work, develop] = blocks(guide, "sh");

test("the guide installs the packages of this test", () => {
  const { devDependencies: pinned } = JSON.parse(readFileSync(path.join(root, "tests/workspace/package.json"), "utf8"));
  const words = install.match(/(?<=^npm install ).*/gm).join(" ").split(" ");
  const installed = words.filter((word) => /^[@\w]/.test(word)).map((word) => word.split(/(?<=.)@/));
  const ofTheApp = ["next", "react", "react-dom", "typescript", "@types/node", "@types/react", "@types/react-dom"];

  assert.deepEqual([...installed.map(([name]) => name), ...ofTheApp].sort(), Object.keys(pinned).sort());
  for (const [name, major] of installed) assert.ok(!major || pinned[name].startsWith(`${major}.`), name);
});

test("the chat works in Next.js, which can restart during an answer", async (t) => {
  // Next.js resolves packages only below its root, so the app lies beside them.
  const app = mkdtempSync(path.join(root, "tests/workspace/.nextjs-"));
  const data = mkdtempSync(path.join(tmpdir(), "ai-chat-"));
  const [web, listen] = await addresses(2);
  const env = {
    ...process.env,
    PATH: `${binaries}:${process.env.PATH}`,
    NEXT_TELEMETRY_DISABLED: "1",
    SKEIN_DATABASE: `postgres:///postgres?user=postgres&host=${data}`,
    CHAT_SOCKET: `ws://${listen}/socket`,
  };

  const programs = [];
  const shell = (script) => promisify(execFile)("bash", ["-ec", script], { cwd: app, env });
  function start(script) {
    const stdio = process.env.SKEIN_VERBOSE ? "inherit" : "ignore";
    const child = spawn("bash", ["-ec", script], { cwd: app, env, stdio, detached: true });
    const exited = once(child, "exit");
    programs.push(() => (child.exitCode === null && !child.signalCode && process.kill(-child.pid, "SIGINT"), exited));
    return programs.at(-1);
  }
  const browser = await new Browser().startWithoutWindows();
  t.after(async () => {
    await browser.stop();
    for (const stop of programs.toReversed()) await stop();
    for (const folder of [app, data]) rmSync(folder, { recursive: true, maxRetries: 5 });
  });

  function write(file, text) {
    mkdirSync(path.dirname(path.join(app, file)), { recursive: true });
    writeFileSync(path.join(app, file), text);
  }
  write("package.json", "{}");
  write("next.config.ts", "export default { cacheComponents: true };");
  write("tsconfig.json", JSON.stringify({ compilerOptions: { strict: true, paths: { "@/*": ["./*"] } } }));
  write("app/layout.tsx", "export default ({ children }: LayoutProps<'/'>) => <html><body>{children}</body></html>;");
  cpSync(path.join(root, "clients/js"), path.join(app, "node_modules/@skein-mesh/client"), { recursive: true });
  await shell(copy.replace("../skein", root));

  for (const block of ["ts", "tsx", "yaml"].flatMap((language) => blocks(guide, language))) {
    const [, file, code] = block.match(/^[#/]+ (.*?)\n(.*)$/s);
    const line = { "chat/types.ts": /^export const routePrefix .*\n/m, "chat/skein.yaml": /^check_origin.*\n/m }[file];
    const text = line ? readFileSync(path.join(app, file), "utf8").replace(line, code) : code;
    write(file, text.replace("localhost:3000", web));
  }

  start(`exec ${root}/examples/workspace/postgres ${data}`);
  await eventually("PostgreSQL responds", () => shell('psql -c "" "$SKEIN_DATABASE"').catch(() => pause(200)));
  await shell(prepare);
  const { stdout, stderr } = await shell("npx next build");
  assert.doesNotMatch(stdout + stderr, /tracing of the whole project/);

  start(`${serve.trim()} --listen ${listen}`);
  start(work);
  async function startNext() {
    const stop = start(`${develop.trim().replace("dev", "start")} --hostname ${host} --port ${web.split(":")[1]}`);
    await eventually("Next.js responds", async () => (await responds(`http://${web}`)) || pause(200));
    return stop;
  }
  const stopNext = await startNext();

  const open = async () => new Device(await browser.page(`http://${web}/api/ai/login?user=ada`));
  const devices = [await open(), await open()];
  await devices[0].page.setInputFiles("[type=file]", photo());
  await devices[0].shows(".photo", ["cat.gif"]);
  await devices[0].ask("Mail bob@example.com, use my time zone, and count to 200");
  await devices[0].ends("waiting");
  await devices[0].page.reload();
  await devices[0].ends("waiting");
  await devices[1].write("Approve");

  await devices[0].reaches(10);
  await stopNext();
  await devices[0].reaches(200);
  await startNext();
  await devices[1].page.reload();
  for (const device of devices) await device.shows(".assistant .text, footer b, p[role=alert]", [counted(200), "done"]);
  await devices[1].showsPhoto();
  assert.deepEqual(browser.complaints.filter((text) => /^exception|React/.test(text)), []);
});
