// The Node package with misspelled options. A closed client checks them, and then fails without a router.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Client } from "../../../clients/node/index.js";

const create = (options) => new Client(["127.0.0.1:1"], options).close();
const client = new Client(["127.0.0.1:1"]);
client.close();

/** warnings returns what a call prints. */
async function warnings(t, call) {
  const warn = t.mock.method(console, "warn", () => {});
  await call()?.catch((error) => assert.match(error.message, /the client is closed/));
  warn.mock.restore();
  return warn.mock.calls.map(({ arguments: [text] }) => text.replace("@skein-mesh/server: ", ""));
}

for (const [method, name, advice, call] of [
  ["Client", "api_key", 'did you mean "apiKey"?', create],
  ["Client", "timeoutMillis", 'did you mean "timeout"?', create],
  ["Client", "tsl", 'did you mean "tls"?', create],
  ["publish", "idempotentKey", 'did you mean "idempotencyKey"?', (o) => client.publish("t", "e", {}, o)],
  ["publish", "key", 'did you mean "idempotencyKey" or "latestKey"?', (o) => client.publish("t", "e", {}, o)],
  ["publishBatch", "paylod", 'did you mean "payload"?', (o) => client.publishBatch([{ topic: "t", event: "e", ...o }])],
  ["subscribe", "topic", 'did you mean "topics"?', (o) => client.subscribe(o).next()],
  ["watchPresences", "onInterupted", 'did you mean "onInterrupted"?', (o) => client.watchPresences("t", o).next()],
  ["history", "after", "it accepts since, limit", (o) => client.history("t", o)],
  ["disconnect", "raeson", 'did you mean "reason"?', (o) => client.disconnect({ user: "ada", ...o })],
  ["closeChannels", "all", 'did you mean "allUsers"?', (o) => client.closeChannels("t", { user: "ada", ...o })],
]) {
  test(`${method} warns once of ${name}`, async (t) => {
    const misspell = () => call({ [name]: "secret" });
    assert.deepEqual(await warnings(t, misspell), [`${method} ignores the unknown option "${name}"; ${advice}`]);
    assert.deepEqual(await warnings(t, misspell), []);
  });
}

test("declared options, those of TLS, and the fields of a received message cause no warning", async (t) => {
  const types = readFileSync(new URL("../../../clients/node/index.d.ts", import.meta.url), "utf8");
  const fields = (type) => {
    const body = types.match(new RegExp(`interface ${type} [^]*?\\n}`))[0];
    return Object.fromEntries(Array.from(body.matchAll(/^ {2}(\w+)\??:/gm), ([, name]) => [name, undefined]));
  };
  for (const call of [
    () => create({ ...fields("ClientOptions"), tls: { minVersion: "TLSv1.3" } }),
    () => client.publish("t", "e", {}, { ...fields("PublishOptions"), baggage: "a=b" }),
    () => client.publishBatch([{ ...fields("PublishOptions"), ...fields("OutgoingMessage"), ...fields("Message") }]),
    () => client.subscribe(fields("Subscription")).next(),
  ]) {
    assert.deepEqual(await warnings(t, call), []);
  }
});
