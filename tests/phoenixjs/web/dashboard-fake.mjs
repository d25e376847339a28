// A server of the dashboard's page that sends invented fleets, for states that are difficult to
// produce with processes.

import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { once } from "node:events";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { WebSocketServer } from "ws";

const dist = path.resolve(path.dirname(fileURLToPath(import.meta.url)), "../../../web/dist");
const types = { ".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml" };
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/** FakeDashboard answers the page as package dashboard does. */
export class FakeDashboard {
  session = { login: "none", user: "mira", scopes: ["inspect", "subscribe", "disconnect", "admin"], token: "t", fleet: "production" };
  login = null; // { key, session }: the session after a login with this key
  replies = {}; // by event, or by topic for joins
  pushes = [];
  #sockets = new Map(); // joined topics by socket
  #server = createServer((request, response) => void this.#serve(request, response));

  async start(port = 0) {
    new WebSocketServer({ server: this.#server, handleProtocols: () => "phoenix" }).on("connection", (socket) => {
      const joined = new Map();
      this.#sockets.set(socket, joined);
      socket.on("message", (data) => this.#receive(socket, joined, JSON.parse(data)));
      socket.on("close", () => this.#sockets.delete(socket));
    });
    await once(this.#server.listen(port, "127.0.0.1"), "listening");
    this.port = this.#server.address().port;
    this.url = `http://127.0.0.1:${this.port}/dashboard/`;
    return this;
  }

  async stop() {
    for (const socket of this.#sockets.keys()) socket.terminate();
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  /** send sends an event to every page that joined the topic. */
  send(topic, event, payload) {
    for (const [socket, joined] of this.#sockets) {
      if (joined.has(topic)) socket.send(JSON.stringify([joined.get(topic), null, topic, event, payload]));
    }
  }

  #receive(socket, joined, [joinRef, ref, topic, event, payload]) {
    const reply = (status, response) => socket.send(JSON.stringify([joinRef, ref, topic, "phx_reply", { status, response }]));
    if (event === "heartbeat" || event === "phx_leave") return reply("ok", {});
    if (event !== "phx_join") this.pushes.push([event, payload]);
    const answer = this.replies[event === "phx_join" ? topic : event];
    const response = typeof answer === "function" ? answer(payload) : answer;
    if (response === undefined) return; // no response, as from a fleet that hangs
    if (response.reason !== undefined) return reply("error", response);
    if (event === "phx_join") joined.set(topic, joinRef);
    reply("ok", response);
  }

  async #serve(request, response) {
    const { pathname } = new URL(request.url, this.url);
    if (pathname === "/dashboard/session.json") {
      response.writeHead(this.session.token ? 200 : 401, { "content-type": "application/json" });
      return response.end(JSON.stringify(this.session));
    }
    if (pathname === "/dashboard/login") {
      const { key } = JSON.parse(Buffer.concat(await request.toArray()));
      if (key === this.login.key) this.session = this.login.session;
      response.writeHead(key === this.login.key ? 204 : 401, { "content-type": "application/json" });
      return response.end(key === this.login.key ? "" : JSON.stringify({ reason: "the API key is not known here" }));
    }
    const name = pathname.endsWith("/") ? `${pathname}index.html` : pathname;
    const content = await readFile(path.join(dist, name)).catch(() => null);
    response.writeHead(content ? 200 : 404, { "content-type": types[path.extname(name)] ?? "text/plain", "content-security-policy": policy });
    response.end(content);
  }
}
