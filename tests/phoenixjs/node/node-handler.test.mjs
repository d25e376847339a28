// What the responses of a gRPC handler become with clients/node, through a real server.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { runInNewContext } from "node:vm";
import { handlerService } from "../../../clients/node/index.js";

const grpc = createRequire(new URL("../../../clients/node/", import.meta.url))("@grpc/grpc-js");

/** @type {unknown} */
let response;
/** @type {import("@grpc/grpc-js").handleUnaryCall<object, unknown>} */
const respond = (_, done) => done(null, response);

const server = new grpc.Server();
server.addService(handlerService, Object.fromEntries(Object.keys(handlerService).map((name) => [name, respond])));
const port = await promisify(server.bindAsync.bind(server))("127.0.0.1:0", grpc.ServerCredentials.createInsecure());
const Router = grpc.makeGenericClientConstructor(handlerService, "");
const router = new Router(`127.0.0.1:${port}`, grpc.credentials.createInsecure(), { "grpc.enable_http_proxy": 0 });
after(() => {
  router.close();
  server.forceShutdown();
});

/** @type {(method: string, given: unknown) => Promise<any>} */
function call(method, given) {
  response = given;
  return promisify(router[method].bind(router))({});
}

class Forbidden {}

for (const [method, given, cause] of [
  ["Join", { error: "forbidden" }, "JoinResponse has no field error; its fields are: rejection, reply,"],
  ["Connect", { reason: "banned" }, "ConnectResponse has no field reason"],
  ["CheckOrigin", { allowed: false }, "CheckOriginResponse has no field allowed"],
  ["Join", { constructor: "x" }, "JoinResponse has no field constructor"],
  ["Join", { expires_at: { seconds: 1 } }, "JoinResponse has no field expires_at"],
  ["Join", { reply: { status: "error" } }, "JoinResponse.reply has no field status"],
  ["Push", { broadcasts: [{}, { event: { payload: { id: 1 } } }] }, ".broadcasts[1].event.payload has no field id"],
  ["Join", Promise.resolve({ rejection: {} }), "JoinResponse must be a plain object, got a promise; await it"],
  ["Join", { reply: Promise.resolve({}) }, "JoinResponse.reply must be a plain object, got a promise"],
  ["Connect", { user: Promise.resolve("ada") }, "ConnectResponse.user must be a string, got a promise"],
  ["Connect", { claims: { topics: [] } }, "ConnectResponse.claims must be a string"],
  ["Connect", { user: false }, "ConnectResponse.user must be a string, got false"],
  ["Join", { expiresAt: new Date() }, "JoinResponse.expiresAt must be a plain object, got an instance of Date"],
  ["Join", { expiresAt: { seconds: NaN } }, "JoinResponse.expiresAt.seconds must be a number"],
  ["Push", { pushes: {} }, "PushResponse.pushes must be an array"],
  ["Push", { stop: "false" }, "PushResponse.stop must be true or false"],
  ["Join", new Error("forbidden"), "got an Error; pass it to the callback as the first argument"],
  ["Join", new Forbidden(), "got an instance of Forbidden"],
  ["Join", [], "got an instance of Array"],
  ["Join", false, "got false"],
  ["Join", "forbidden", "got a string"],
  ["Join", null, "got null"],
  ["Join", undefined, "got undefined"],
]) {
  test(`${method} fails, and prints "${cause}"`, async (t) => {
    const printed = t.mock.method(console, "error", () => {});
    await assert.rejects(call(method, given), { code: grpc.status.INTERNAL });
    const lines = printed.mock.calls.map(({ arguments: [line] }) => line);
    assert.ok(lines.length === 1 && lines[0].includes(cause), `got ${lines}`);
  });
}

test("responses in the form of their messages arrive", async () => {
  assert.equal((await call("Join", {})).rejection, null);
  assert.equal((await call("Join", Object.create(null))).rejection, null);
  assert.equal((await call("Join", runInNewContext("({ rejection: { reason: 'no' } })"))).rejection.reason, "no");
  assert.equal((await call("Connect", { user: 42, rejection: null, claims: undefined })).user, "42");
  assert.equal((await call("Join", { expiresAt: { seconds: 1800000000 } })).expiresAt.seconds, 1800000000);
  assert.deepEqual(await call("Leave", undefined), {});

  const event = { name: "e", payload: { binary: Uint8Array.of(7) } };
  const { broadcasts } = await call("Push", { broadcasts: [{ event, excludeSender: true }], untrack: {} });
  assert.deepEqual([...broadcasts[0].event.payload.binary], [7]);
});
