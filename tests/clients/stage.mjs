// What the clients meet: a fleet of real processes, and the backend of an application.

import { once } from "node:events";
import http from "node:http";
import { Fleet, host } from "../phoenixjs/lib/fleet.mjs";
import { startRedis } from "../phoenixjs/lib/redis.mjs";
import { jwkFile } from "../phoenixjs/lib/signed.mjs";
import { eventually } from "../phoenixjs/lib/wait.mjs";

/** maxFrame is the size limit of the edges. */
export const maxFrame = 256 * 1024;

const config = (handler) => `
api_keys: []
connect: token
token_keys: [${jwkFile}]
token_leeway: 0s
token_grace: 1s
handler_calls: 1000 # scenarios share the handler, and one that holds a call must not delay the others
max_frame_size: ${maxFrame}
max_fragmented_message_size: ${maxFrame}
connect_handler: "${handler}"
connect_timeout: 5m # this process serves all scenarios at once, and a timeout would be an outage that none has planned
connect_cookies: [session]
check_origin: conn
mounts: [{path: /socket, connect: token}, {path: /open, connect: open}, {path: /cookie, connect: handler}]
namespaces:
  - {topics: "room:*", join: token, push: relay, sender: from, history: {size: 5000, ttl: 1h}}
  - {topics: "short:*", join: open, push: relay, history: {size: 3, ttl: 1h}}
  - {topics: "chat:*", join: open, push: handler, handler: "${handler}", timeout: 5m, history: {size: 5000, ttl: 1h}}
  - {topics: "brief:*", join: open, push: handler, handler: "${handler}", timeout: 5m, history: {size: 3, ttl: 1h}}
  - {topics: "document:*", join: handler, push: relay, handler: "${handler}", timeout: 5m, history: {size: 3, ttl: 1h}}
  - {topics: "plain:*", join: open, push: relay}
  - {topics: "who:*", join: open, push: relay, presence: {key: claims.sub}}
`;

/** broadcast is the usual response of the handler to a push. */
export const broadcast = ({ payload, caller }) => ({
  reply: { response: { id: payload.id } },
  broadcasts: [{ event: { name: "message", payload: { ...payload, from: caller.user } }, exclude_sender: true }],
});

export class Stage {
  /** handlers has the function for the pushes of a topic. It returns the body, or a status and the body. */
  handlers = new Map();
  /** calls has the pushes that the handler has received. */
  calls = [];
  /** away has the edges and routers that receive no new connections. */
  away = new Set();
  #backend = http.createServer((request, response) => this.#handle(request, response).catch(() => response.destroy()));
  #turn = 0;
  #redis;

  /** With breakable, there are two routers and two edges, and the histories survive a crash. */
  async start({ breakable = false } = {}) {
    await once(this.#backend.listen(0, host), "listening");
    this.#redis = breakable ? await startRedis() : null;
    this.fleet = new Fleet({
      ...(breakable ? { routers: 2, edges: 2, presence: 0 } : { routers: 1, edges: 1 }),
      config: config(`http://${host}:${this.#backend.address().port}`) + (breakable ? `history_store: ${this.#redis.url}\n` : ""),
      edge: ["--drain-spread", "500ms", "--rejection-delay", "0s"],
      http: true,
    });
    await this.fleet.start();
    return this;
  }

  async stop() {
    const { edges = [], presence = [], routers = [] } = this.fleet ?? {};
    this.#redis?.kill("SIGKILL");
    this.#backend.close().closeAllConnections();
    await Promise.all([...edges, ...presence, ...routers].map((process) => process.stop("SIGKILL")));
  }

  #next(processes) {
    const present = processes.filter((process) => !this.away.has(process));
    return present[this.#turn++ % present.length];
  }

  edge() {
    return this.#next(this.fleet.edges).host;
  }

  /** call repeats a request to the API until it succeeds. */
  async call(route, body) {
    let last;
    return eventually(`POST /v1/${route}`, async () => {
      last = await fetch(`http://${this.#next(this.fleet.routers).http}/v1/${route}`, { method: "POST", body: JSON.stringify(body) })
        .then((response) => response.json()).catch((error) => ({ error }));
      return !last.error && last;
    }, 120_000).catch((error) => Promise.reject(new Error(`${error.message}: ${last.error.message}`)));
  }

  /** publish publishes messages with these ids one after the other, and returns the last cursor. */
  async publish(topic, ...ids) {
    let cursor;
    for (const id of ids) ({ cursor } = await this.call("publish", { topic, event: "message", payload: { id }, idempotency_key: id }));
    return cursor;
  }

  async #handle(request, response) {
    const call = JSON.parse(Buffer.concat(await request.toArray()));
    let result = {};
    if (request.url === "/connect") {
      const user = call.info.cookies.session;
      result = user ? { user } : [401, { reason: "no session" }];
    }
    if (request.url === "/join") result = { reply: { state: "x".repeat(call.params.size) } };
    if (request.url === "/push") {
      this.calls.push({ topic: call.caller.topic, user: call.caller.user, id: call.payload.id });
      result = await (this.handlers.get(call.caller.topic) ?? broadcast)(call);
    }
    const [status, body] = Array.isArray(result) ? result : [200, result];
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
  }
}
