// No error of clients/js contains a token, although those of WebSocket, fetch and XMLHttpRequest quote their arguments.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { inspect } from "node:util";
import WebSocket from "ws";
import { SkeinClient, follow } from "../../../clients/js/src/index.js";
import { versions } from "../lib/client.mjs";
import { App } from "../../../clients/js/src/testing/scripted-app.mjs";
import { settle } from "../../../clients/js/src/testing/scripted-edge.mjs";

const secret = "s3cr3t".repeat(4);
const tokens = [
  secret, `${secret}\n`, `a\r\n${secret}`, `"' ${secret}`, `???${secret}`, `é€${secret}`, `${secret}\ud800`,
];
const phoenix = Object.values(versions).find(({ Socket }) => "authToken" in new Socket("/", { transport: WebSocket }));

/** Browser fails as Chromium does for an invalid argument. */
function Browser(url, protocols) {
  throw new DOMException(`The URL '${url}' or the subprotocol '${protocols?.[1]}' is invalid.`, "SyntaxError");
}

/** errorOf returns the first error of a client. */
function errorOf(t, url, options) {
  return new Promise((onError) => {
    const client = new SkeinClient(url, { ...options, onError });
    t.after(() => client.close());
    client.connect();
  });
}

function errorOfStream(t, url, getToken, options) {
  return new Promise((resolve) => {
    const listeners = { "skein:disconnected": ({ payload }) => resolve(payload.error) };
    const stream = follow(url, getToken, listeners, { ...options, onError: resolve });
    t.after(() => stream.close());
  });
}

// None of these ways gets as far as a connection.
const ways = {
  "a parameter with ws": (t, getToken) => {
    return errorOf(t, "ws://127.0.0.1:x", { getToken, param: "t", transport: WebSocket });
  },
  "a token in params": (t, getToken) => {
    return errorOf(t, "ws://127.0.0.1", { params: { jwt: getToken() }, transport: Browser });
  },
  "a subprotocol": (t, getToken) => errorOf(t, "ws://127.0.0.1", { getToken, transport: Browser }),
  "phoenix.js": (t, getToken) => errorOf(t, new phoenix.Socket("ws://127.0.0.1", { transport: Browser }), { getToken }),
  "long-poll": (t, getToken) => {
    t.mock.method(phoenix.LongPoll.prototype, "ajax", () => assert.fail(`'${getToken()}' is not a valid header value`));
    return errorOf(t, new phoenix.Socket("ws://127.0.0.1", { transport: phoenix.LongPoll }), { getToken });
  },
  "fetch": (t, getToken) => errorOfStream(t, "http://a:b@127.0.0.1/sse?topic=a", getToken),
  "a fetch with a cause": (t, getToken) => errorOfStream(t, "http://127.0.0.1/sse?topic=a", getToken, {
    fetch: (url) => Promise.reject(new TypeError("fetch failed", { cause: { url } })),
  }),
  "the URL of follow": (t, getToken) => {
    return errorOfStream(t, `/sse?topic=a&token=${getToken()}`, null).catch((error) => error);
  },
};

for (const [name, way] of Object.entries(ways)) {
  describe(name, () => {
    for (const token of tokens) {
      test(JSON.stringify(token), async (t) => {
        const error = await way(t, () => token);
        assert.ok(error.message, `want an error, got ${inspect(error)}`);
        // In base64, the secret has one of three forms, which depends on its offset.
        assert.doesNotMatch(inspect(error, { depth: null }), /s3cr3t|czNjcjN0|M2NyM3Rz|Y3IzdHMz/);
      });
    }
  });
}

test("white space around a token is ignored", async (t) => {
  const app = new App(t, { getToken: () => ` ${secret}\r\n`, param: "token" });
  await settle();
  assert.equal(new URL(app.conns[0].url).searchParams.get("token"), secret);
});
