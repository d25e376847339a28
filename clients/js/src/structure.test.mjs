// The rules of README.md for the folders.

import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { posix } from "node:path";
import { test } from "node:test";

const read = (name) => readFileSync(new URL(name, import.meta.url), "utf8");
const list = (name) => readdirSync(new URL(name, import.meta.url), { withFileTypes: true });
const namesIn = (cell) => Array.from(cell.matchAll(/`(\w+)`/g), (match) => match[1]);

const rows = read("README.md").matchAll(/^\| `(\w+)` \|.*\|(.*)\|$/gm);
const mayUse = new Map(Array.from(rows, ([, folder, others]) => [folder, namesIn(others)]));
const folders = list(".").filter((entry) => entry.isDirectory() && entry.name !== "testing").map(({ name }) => name);
const sources = folders.flatMap((folder) => {
  return list(folder).map(({ name }) => `${folder}/${name}`).filter((name) => /\.(js|ts)$/.test(name));
});

test("the README lists each folder, after those that it may use", () => {
  const listed = [...mayUse.keys()];
  assert.deepEqual([...listed].sort(), folders.sort());
  for (const [i, folder] of listed.entries()) {
    assert.deepEqual(mayUse.get(folder).filter((other) => !listed.slice(0, i).includes(other)), [], folder);
  }
});

test("each file imports only from the folders that its own may use", () => {
  const violations = [];
  for (const file of sources) {
    const folder = posix.dirname(file);
    for (const line of read(file).split("\n")) {
      for (const [, path] of line.matchAll(/(?:from |import\(?\s?)"(\.[^"]*)"/g)) {
        const target = posix.join(folder, path);
        const other = posix.dirname(target);
        const isType = !/^(import|export) (?!type )/.test(line);
        const isDeclaration = isType && other === ".."; // index.d.ts or phoenix.d.ts
        const isException = isType && folder === "connection" && other === "channel";
        if (folder === "react" && target === "../index.js") continue; // the client's bundle
        if (other === folder || mayUse.get(folder).includes(other) || isDeclaration || isException) continue;
        violations.push(`${file} imports ${target}`);
      }
    }
  }
  assert.deepEqual(violations, []);
});

test("only the folder login changes the state of an Identity, or reaches its parts", () => {
  const intrusion = /\bidentity\??\.(\w+(\.\w+)* (\|\||\?\?)?= |(logins|admission|authenticator|fallbackCheck)\b)/;
  const files = ["index.js", "channel-client.js", "client.js", ...sources];
  const others = files.filter((file) => !file.startsWith("login/"));
  assert.deepEqual(others.filter((file) => intrusion.test(read(file))), []);
});
