// The driver for the HTTP API, see ../doc.go. It follows the rules of docs/backends.md.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { Agent, request } from "node:https";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const { SKEIN_URLS, SKEIN_TLS_CA, SKEIN_API_KEY, SKEIN_HANDLER } = process.env;
const urls = SKEIN_URLS.split(",");
const agent = new Agent({ keepAlive: true, ca: readFileSync(SKEIN_TLS_CA), servername: "skein.internal" });
const silence = 1000 * (parseInt(process.env.SKEIN_FAILURE_TIMEOUT || "3s") + 12);
let current = 0;

const describe = ({ status = "UNAVAILABLE", message }) => `${status} ${JSON.stringify(message)}`;
const isFinal = ({ code }) => code >= 400 && code < 500 && code !== 429;

/** post returns a response with status 200. It throws the error of any other, and after silence for timeout ms. */
async function post(router, path, body, timeout) {
  const headers = { authorization: `Bearer ${SKEIN_API_KEY}` };
  const call = request(urls[router % urls.length] + path, { method: "POST", agent, headers, timeout });
  call.on("timeout", () => call.destroy(new Error("timeout"))).on("error", () => {});
  const [response] = await once(call.end(JSON.stringify(body)), "response");
  if (response.statusCode === 200) return response;
  const text = Buffer.concat(await response.toArray()).toString();
  throw text.startsWith("{") ? JSON.parse(text).error : { code: response.statusCode, status: "PROXY", message: text };
}

/** failover switches to the next router, unless another call already did, and pauses. */
async function failover(from, failures) {
  if (current === from) current++;
  await sleep(100 * 2 ** Math.min(failures, 4) * (0.5 + Math.random() / 2));
}

async function publish(message) {
  const giveUp = Date.now() + 30_000;
  for (let failures = 0; ; failures++) {
    const router = current;
    try {
      return await (await post(router, "/v1/publish", message, 5000)).toArray();
    } catch (error) {
      if (isFinal(error) || Date.now() > giveUp) throw error;
    }
    await failover(router, failures);
  }
}

async function subscribe() {
  const wanted = { topics: [{ pattern: "order:*" }], resume_token: "" };
  for (let failures = 0; ; failures++) {
    const router = current;
    try {
      const response = await post(router, "/v1/subscribe", wanted, silence);
      for await (const line of createInterface({ input: response })) {
        const { result, error } = JSON.parse(line);
        if (error) throw error;
        if (result.subscribed && !result.subscribed.continued) console.log("subscribed");
        if (result.message) console.log("message", result.message.payload.id);
        wanted.resume_token = result.resume_token ?? "";
        failures = 0;
      }
    } catch (error) {
      if (isFinal(error)) return console.log("ended", describe(error));
    }
    await failover(router, failures);
  }
}

// The handler has a limit for bodies, as web frameworks do.
const [host, port] = SKEIN_HANDLER.split(":");
createServer(async (call, response) => {
  const body = Buffer.concat(await call.toArray());
  response.writeHead(body.length > 2 ** 20 ? 413 : 200, { "content-type": "application/json" }).end("{}");
}).listen(port, host);

createInterface({ input: process.stdin }).on("line", (line) => {
  const [id, bytes, topic] = line.split(" ");
  publish({ topic, event: "e", payload: { id, pad: "x".repeat(bytes) }, idempotency_key: id }).then(
    () => console.log("ok", id),
    (error) => console.log("failed", id, describe(error)),
  );
});

await subscribe();
