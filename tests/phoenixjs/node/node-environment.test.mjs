// The variables of Client.fromEnv. tests/backends uses them to call routers with TLS and an API key.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { rootCertificates } from "node:tls";
import { fromEnv } from "../../../clients/node/environment.js";
import { Client } from "../../../clients/node/index.js";

const folder = mkdtempSync(join(tmpdir(), "skein-environment-"));
after(() => rmSync(folder, { recursive: true }));
process.chdir(folder);
writeFileSync("ca.crt", rootCertificates[0]);
writeFileSync("keys", "old\r\nsecret\r\n\r\n");
writeFileSync("empty", "\n");

/** setVariables leaves only the given variables, whose names lack the prefix SKEIN_. */
function setVariables(variables) {
  for (const name of Object.keys(process.env)) {
    if (name.startsWith("SKEIN_")) process.env[name] = "";
  }
  for (const entry of variables.split(" ")) {
    const [name, value] = entry.split("=");
    process.env[`SKEIN_${name}`] = value;
  }
}

test("the variables of Compose become options", () => {
  setVariables("ROUTER=r1:5000,r2:5000 TLS_CA=ca.crt TLS_SERVER_NAME=router API_KEY_FILE=keys FAILURE_TIMEOUT=15s");
  const tls = { ca: rootCertificates[0], servername: "router" };
  assert.deepEqual(fromEnv({ timeout: 1 }), [
    ["r1:5000", "r2:5000"],
    { apiKey: "secret", tls, insecure: false, failureTimeout: 15_000, timeout: 1 },
  ]);
});

test("SKEIN_INSECURE allows a key without TLS", () => {
  setVariables("ROUTER=r1:5000 API_KEY=secret INSECURE=true");
  assert.equal(fromEnv({})[1].insecure, true);
});

for (const [variables, want] of [
  ["ROUTER=,", /SKEIN_ROUTER is/],
  ["ROUTER=https://127.0.0.1:5002", /set it to gRPC addresses/],
  ["ROUTER=127.0.0.1:1,r2:1 API_KEY=secret", /r2:1; set SKEIN_TLS_CA, or SKEIN_INSECURE/],
  ["API_KEY=secret API_KEY_FILE=keys", /both set/],
  ["API_KEY_FILE=secret", /SKEIN_API_KEY_FILE: ENOENT/],
  ["API_KEY_FILE=empty", /empty is empty/],
  ["TLS_SERVER_NAME=router", /SKEIN_TLS_SERVER_NAME is set without SKEIN_TLS_CA/],
  ["TLS_CA=keys", /SKEIN_TLS_CA: the file has no certificate/],
  ["TLS_CA=ca.crt TLS_KEY=keys", /set both, or neither/],
  ["INSECURE=perhaps", /true or false/],
  ["FAILURE_TIMEOUT=15", /from 3s to 20s/],
  ["FAILURE_TIMEOUT=21s", /from 3s to 20s/],
]) {
  test(`${variables} is rejected`, () => {
    setVariables(variables);
    assert.throws(() => Client.fromEnv(), ({ message }) => want.test(message) && !message.includes("secret"));
  });
}
