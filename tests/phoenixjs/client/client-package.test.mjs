// clients/js as users install it: from the archive of npm pack, outside the checkout.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, describe, test } from "node:test";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../../..", import.meta.url));
const app = mkdtempSync(path.join(tmpdir(), "skein-app-"));
const run = (program, ...args) => execFileSync(program, args, { cwd: app, encoding: "utf8" }).trim();
const tool = (name, ...args) => run(path.join(root, "web/node_modules/.bin", name), ...args);
const write = (name, text) => (writeFileSync(path.join(app, name), text), name);
const program = `
  const socket = new Socket("ws://127.0.0.1/socket", { ...backoff });
  authenticate(socket, () => "token");
  console.log(resume(socket.channel("room:1"), { since: "s:1:2" }).cursor);`;
const sources = {
  "app.mjs": `import { Socket } from "phoenix"; import { authenticate, backoff, resume } from "@skein-mesh/client"; ${program}`,
  "app.cjs": `const { Socket } = require("phoenix"), { authenticate, backoff, resume } = require("@skein-mesh/client"); ${program}`,
};

before(() => {
  cpSync(path.join(root, "clients/js"), path.join(app, "source"), { recursive: true, filter: (name) => path.basename(name) !== "dist" });
  write("package.json", "{}");
  run("npm", "install", "--offline", "--legacy-peer-deps", "--no-audit", run("npm", "pack", "--silent", "./source"));
  cpSync(path.join(root, "tests/phoenixjs/node_modules/phoenix"), path.join(app, "node_modules/phoenix"), { recursive: true });
});
after(() => rmSync(app, { recursive: true }));

for (const [name, source] of Object.entries(sources)) {
  test(`${name} runs as it is, and bundled`, () => {
    assert.equal(run("node", "--no-experimental-require-module", write(name, source)), "s:1:2");
    tool("rolldown", name, "--minify", "--format", "iife", "--file", "bundle.js");
    assert.equal(run("node", "bundle.js"), "s:1:2");
  });
}

describe("with React", () => {
  const added = ["react", "react-dom", "scheduler"].map((name) => path.join("node_modules", name));
  before(() => added.forEach((name) => symlinkSync(path.join(root, "tests/phoenixjs", name), path.join(app, name))));
  after(() => added.forEach((name) => rmSync(path.join(app, name))));

  const page = `
    const Room = () => useChannel(null, "room:1").status + " " + usePresence(null, "room:1").length
      + " " + useQuery(null, "room:1", { load: "/room" }).status;
    console.log(renderToString(createElement(Room)));`;
  const imports = { "useChannel, usePresence, useQuery": "@skein-mesh/client/react", createElement: "react", renderToString: "react-dom/server" };
  const forms = { "page.mjs": (names, from) => `import { ${names} } from "${from}";`, "page.cjs": (names, from) => `const { ${names} } = require("${from}");` };

  for (const [name, form] of Object.entries(forms)) {
    test(`${name} renders as it is, and bundled`, () => {
      write(name, Object.entries(imports).map((entry) => form(...entry)).join("") + page);
      assert.equal(run("node", "--no-experimental-require-module", name), "joining 0 loading");
      tool("rolldown", name, "--platform", "node", "--format", "cjs", "--file", "bundle.cjs");
      assert.equal(run("node", "bundle.cjs"), "joining 0 loading");
    });
  }
});

test("CommonJS exports the names of the ES module", () => {
  const names = (expression) => run("node", "-e", `Promise.resolve(${expression}("@skein-mesh/client")).then((m) => console.log(Object.keys(m).sort()))`);
  assert.equal(names("require"), names("import"));
});

test("TypeScript finds the types from both kinds of modules", () => {
  const source = `import { resume, send, SendError, type ResumableChannel } from "@skein-mesh/client";
    declare const room: ResumableChannel;
    export const cursor: string | null = resume(room, { onLoad() {} }).cursor;
    export const id: Promise<number | string> = send<{ id: number }>(room, "m", {}, { key: "k" }).then(({ id }) => id, (e) => (e instanceof SendError ? e.reason : ""));
    // @ts-expect-error a cursor is a string
    resume(room, { since: 1 });

    import { useChannel, usePresence } from "@skein-mesh/client/react";
    interface Events { message: { text: string }; cursor: { x: number } }
    const chat = useChannel<Events, Events>(null, "room:1", { on: { message: ({ text }) => text.length } });
    export const reply: Promise<{ id: number }> = chat.send<{ id: number }>("message", { text: "a" }, { key: "k" });
    export const status: string = usePresence<{ status: string }>(null, "room:1")[0].metas[0].status;
    export const count: number | undefined = usePresence(null, "room:1").count;
    useChannel(null, null).push("any", { thing: 1 });
    // @ts-expect-error the payload is that of another event
    chat.send("message", { x: 1 });
    // @ts-expect-error there is no such event
    useChannel<Events>(null, "room:1", { on: { massage() {} } });

    import { SkeinClient } from "@skein-mesh/client";
    import { useList, useQuery } from "@skein-mesh/client/react";
    const client = new SkeinClient("/socket");
    const query = client.query(["a", "b"] as const, { load: async () => ({ name: "a" }), headers: { Authorization: undefined } });
    export const name: string | undefined = query.data?.name;
    query.reload({ topics: [] });
    export const onClick: (event: Event) => void = useQuery<number>(client, "a", { load: "/a", headers: async () => new Headers() }).reload;
    useList(client, "a", { event: "item", load: "/a", refresh: 60_000, credentials: "include" }).reload();
    export const reloaded: Promise<void> = query.reload();
    export const effect: () => void | (() => void) = useQuery(client, "a", { load: "/a" }).reload;
    const list = client.list("a", { event: "item", load: "/a" });
    const hook = useQuery(client, "a", { load: "/a" });
    export const effects: (typeof effect)[] = [() => query.reload(), () => list.reload(), () => hook.reload()];
    export const handlers = [(): void => query.reload(), (): void => list.reload(), (): void => hook.reload()];
    export const standIns: [typeof query.reload, typeof list.reload, typeof hook.reload] = [() => {}, async () => {}, () => {}];
    export const actions: (() => Promise<void>)[] = [hook.reload, async () => await list.reload(), () => query.reload().then(() => {})];
    for (const live of [query, list] as const) live.reload({ load: "/b" });
    import { everybody, type QueryOptions } from "@skein-mesh/client";
    declare const options: QueryOptions<number>;
    export const n: number | undefined = useQuery(client, "a", options).data;
    export const m: number | undefined = useQuery(client, "a", { load: "/a", initialData: 1, renderedFor: "ada" }).data;
    client.list("a", { event: "item", load: "/a", initialData: [{ id: 1 }], renderedFor: everybody }).items[0].id.toFixed();
    // @ts-expect-error rendered data needs its owner
    client.query("a", { load: "/a", initialData: 1 });
    // @ts-expect-error rendered data needs its owner
    useList(client, "a", { event: "item", load: "/a", initialData: [] });
    // @ts-expect-error there is no data while the query is loading
    useQuery<{ name: string }>(client, null, { load: "/a" }).data.name;`;
  for (const module of ["node16", "preserve"]) {
    assert.equal(tool("tsc", "--strict", "--noEmit", "--module", module, write("a.mts", source), write("b.cts", source)), "");
  }
});
