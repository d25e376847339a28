// Restarts skein serve behind the recipes of docs/one-server.md, with sockets and a stream in Chromium. tests/debian runs it.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import WebSocket from "ws";
import { Browser } from "../lib/browser.mjs";
import { addresses, binaries, host } from "../lib/fleet.mjs";
import { keyFile, sign } from "../lib/signed.mjs";
import { eventually } from "../lib/wait.mjs";

const root = fileURLToPath(new URL("../../..", import.meta.url));
const folder = mkdtempSync(path.join(tmpdir(), "skein-proxies-"));
const [listen, api, application, front] = await addresses(4);
const token = sign({ sub: "ada" });
const browser = new Browser();
const pages = createServer((_, response) => response.setHeader("content-type", "text/html").end("<title>app</title>"));

before(async () => {
  await once(pages.listen(Number(application.split(":")[1]), host), "listening");
  await browser.start();
});
after(async () => {
  await browser.stop();
  pages.close();
  rmSync(folder, { recursive: true });
});

/**
 * recipe returns the block of the page that contains a text, with the addresses of this test.
 * @param {string} text
 */
function recipe(text) {
  const blocks = readFileSync(path.join(root, "docs/one-server.md"), "utf8").matchAll(/```\w+\n(.*?)```/gs);
  const block = [...blocks].map((match) => match[1]).find((code) => code.includes(text));
  assert.ok(block, `the page has no block with ${text}`);
  return block.replaceAll("127.0.0.1:4000", listen).replaceAll("127.0.0.1:8000", application).replace("app.example", `http://${front}`);
}

/**
 * start runs a command until the test ends, with the file of its configuration as the last argument.
 * @param {import("node:test").TestContext} t
 * @param {{ command: string[], config: string }} program
 * @param {string} address responds at /readyz when the program is ready
 */
async function start(t, { command, config }, address) {
  const file = path.join(folder, path.basename(command[0]));
  const log = `${file}.log`;
  writeFileSync(file, config);
  writeFileSync(log, "");
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin`, XDG_DATA_HOME: folder };
  // nginx opens /dev/stderr, which does not work with the sockets that Node uses as pipes.
  const child = spawn("sh", ["-c", 'exec "$@" >>"$0" 2>&1', log, ...command, file], { env, stdio: "ignore" });
  const exited = once(child, "exit");
  const running = {
    log: () => readFileSync(log, "utf8"),
    stop() {
      child.kill();
      return exited;
    },
  };
  t.after(running.stop);
  await eventually(`${command[0]} is ready`, () => {
    assert.equal(child.exitCode, null, running.log());
    return fetch(`http://${address}/readyz`).then((response) => response.ok, () => false);
  });
  return running;
}

const skein = {
  command: [path.join(binaries, "skein"), "serve", "--config"],
  config: JSON.stringify({
    listen, http: api, grpc: "", presence_grpc: "", admin: "", dashboard: "", api_keys: [],
    sse: true, connect: "token", token_secrets: [keyFile], namespaces: [{ topics: "room:*", join: "open", push: "relay" }],
  }),
};

const proxies = {
  nginx: {
    command: ["nginx", "-e", "stderr", "-c"],
    config: `daemon off; pid ${folder}/pid; error_log stderr; ${recipe("worker_connections")}
      http { access_log /dev/stderr; server { listen ${front}; location / { proxy_pass http://${application}; } ${recipe("proxy_pass")} } }`,
  },
  caddy: {
    command: [path.join(root, ".ci/tool"), "caddy", "run", "--adapter", "caddyfile", "--config"],
    config: recipe("reverse_proxy").replace("{\n", `{\nadmin off\npersist_config off\ndefault_bind ${host}\n`),
  },
};

/**
 * openClients runs in the page. It passes the token in each way that a browser has.
 * @param {string} token
 */
function openClients(token) {
  const { Socket, LongPoll } = globalThis.Phoenix;
  const ways = { query: { params: { token } }, header: { authToken: token }, poll: { params: { token }, transport: LongPoll } };
  globalThis.clients = {};
  for (const name of [...Object.keys(ways), "stream"]) globalThis.clients[name] = { errors: 0 };
  for (const [name, options] of Object.entries(ways)) {
    const client = globalThis.clients[name];
    const socket = new Socket("/socket", options);
    socket.onError(() => client.errors++);
    socket.connect();
    const room = socket.channel("room:1");
    room.on("news", ({ text }) => (client.text = text));
    room.join();
  }
  const { stream } = globalThis.clients;
  const source = new EventSource(`/socket/sse?topic=room:1&token=${token}`);
  source.onerror = () => stream.errors++;
  source.addEventListener("news", ({ data }) => (stream.text = JSON.parse(data).payload.text));
}

test("nginx: a stream still tells a further nginx not to buffer it", async (t) => {
  await start(t, skein, listen);
  await start(t, proxies.nginx, front);
  const response = await fetch(`http://${front}/socket/sse?topic=room:1&token=${token}`);
  await response.body.cancel();
  assert.equal(response.headers.get("x-accel-buffering"), "no");
});

for (const [name, program] of Object.entries(proxies)) {
  test(`${name}: sockets and streams return after a restart, and no log has a token`, async (t) => {
    t.after(() => browser.closeTabs());
    const first = await start(t, skein, listen);
    const proxy = await start(t, program, front);
    const page = await browser.page(`http://${front}/`);
    await page.addScriptTag({ path: path.join(root, "tests/phoenixjs/node_modules/phoenix/priv/static/phoenix.js") });
    await page.evaluate(openClients, token);
    const clients = () => page.evaluate(() => Object.values(globalThis.clients));
    const allReceive = (/** @type {string} */ text) => eventually(`all clients receive "${text}"`, async () => {
      const response = await fetch(`http://${api}/v1/publish`, { method: "POST", body: JSON.stringify({ topic: "room:1", event: "news", payload: { text } }) });
      assert.ok(response.ok, await response.text());
      return (await clients()).every((client) => client.text === text);
    });

    await allReceive("before");
    await first.stop();
    const earlier = await clients();
    // The first error can be the end of the old connection.
    await eventually("all clients try again", async () => (await clients()).every((client, i) => client.errors >= earlier[i].errors + 2));
    let logs = first.log();
    const second = await start(t, skein, listen);
    await allReceive("after");

    await browser.closeTabs();
    await proxy.stop();
    logs += second.log() + proxy.log();
    for (const secret of [token, btoa(token).replaceAll("=", "")]) assert.ok(!logs.includes(secret), logs);
  });

  // As with HTTP/3, only the target of the request names the host.
  test(`${name}: a request without the header Host reaches Skein`, async (t) => {
    await start(t, skein, listen);
    await start(t, program, front);
    const socket = connect(Number(front.split(":")[1]), host);
    socket.write(`GET http://${front}/socket/longpoll?vsn=2.0.0&token=${token} HTTP/1.0\r\n\r\n`);
    assert.match(Buffer.concat(await socket.toArray()).toString(), /^HTTP\S+ 200 .*"status":410/s);
  });

  test(`${name}: only streams of Skein hide an error`, async (t) => {
    const server = await start(t, skein, listen);
    await start(t, program, front);
    await server.stop();
    await new Promise((resolve) => pages.close(resolve).closeAllConnections());
    t.after(() => once(pages.listen(Number(application.split(":")[1]), host), "listening"));
    const headers = { accept: "application/json, text/event-stream" };
    assert.equal((await fetch(`http://${front}/socket/sse?topic=room:1`, { headers })).status, 200);
    assert.equal((await fetch(`http://${front}/api/chat`, { method: "POST", headers })).status, 502);
  });

  test(`${name}: the application responds beside 600 sockets`, async (t) => {
    const sockets = [];
    t.after(() => sockets.forEach((socket) => socket.terminate()));
    await start(t, skein, listen);
    await start(t, program, front);
    while (sockets.length < 600) {
      sockets.push(new WebSocket(`ws://${front}/socket/websocket?vsn=2.0.0&token=${token}`));
      await once(sockets.at(-1), "open");
    }
    assert.equal(await (await fetch(`http://${front}/`)).text(), "<title>app</title>");
  });
}
