// Proxies that hold, fail and observe traffic. A delay lasts until the judge ends it, not for a time.

import { once } from "node:events";
import http from "node:http";
import net from "node:net";

/** @typedef {{status: number, headers: http.OutgoingHttpHeaders, body: Buffer | string}} Reply */

/** @type {(status: number) => Reply} */
export const failure = (status) => ({ status, headers: { "cache-control": "no-store" }, body: "" });

/** Gates holds back kinds of traffic, each under a name. */
export class Gates {
  /** @type {Map<string, Promise<void>>} */
  #closed = new Map();

  /** @type {(name: string) => () => void} returns the function that opens the gate again */
  close(name) {
    let open;
    this.#closed.set(name, new Promise((resolve) => (open = resolve)));
    return () => {
      this.#closed.delete(name);
      open();
    };
  }

  /** @type {(name: string) => boolean} */
  isClosed(name) {
    return this.#closed.has(name);
  }

  /** @type {(name: string) => Promise<void>} */
  async pass(name) {
    await this.#closed.get(name);
  }
}

/** @type {(address: string, request: http.IncomingMessage, body: Buffer) => Promise<Reply>} */
export async function forward(address, { method, url, headers }, body) {
  try {
    const onward = http.request(`http://${address}${url}`, { method, headers, agent: false }).end(body);
    const [response] = await once(onward, "response");
    return { status: response.statusCode, headers: response.headers, body: Buffer.concat(await response.toArray()) };
  } catch {
    return failure(502);
  }
}

/**
 * splice copies between two sockets, each time that pass resolves. see receives what the far one sends.
 * @type {(near: net.Socket, far: net.Socket, pass: () => Promise<void>, see?: (text: string) => void) => Promise<void>}
 */
export function splice(near, far, pass, see = () => {}) {
  return Promise.race([[near, far], [far, near]].map(async ([from, to]) => {
    from.setNoDelay().on("error", () => {}); // the loop gets the error too
    try {
      for await (const chunk of from) {
        if (from === far) see(chunk.toString("latin1"));
        await pass();
        to.write(chunk);
      }
    } catch {
      // A reset ends the connection as a close does.
    }
    await pass();
    to.end();
  }));
}

/** Relay is an HTTP server on a free port. */
export class Relay {
  server = http.createServer();
  address = "";
  /** @type {Set<net.Socket>} */
  #sockets = new Set();

  /** @param {(request: http.IncomingMessage, body: Buffer) => Promise<Reply>} respond */
  constructor(respond) {
    this.server.keepAliveTimeout = 0; // a timeout could close a connection under a request
    this.server.on("connection", (socket) => this.#sockets.add(socket.on("close", () => this.#sockets.delete(socket))));
    this.server.on("request", async (request, response) => {
      const chunks = await request.toArray().catch(() => null);
      if (!chunks) return;
      const { status, headers, body } = await respond(request, Buffer.concat(chunks));
      response.writeHead(status, headers).end(body);
    });
  }

  /** @type {(host: string) => Promise<this>} */
  async start(host) {
    await once(this.server.listen(0, host), "listening");
    this.address = `${host}:${this.server.address().port}`;
    return this;
  }

  cut() {
    for (const socket of this.#sockets) socket.destroy();
  }

  stop() {
    this.server.close();
    this.cut();
  }
}

/** @type {(address: string, request: http.IncomingMessage) => net.Socket} opens a WebSocket without compression */
export function upgrade(address, { url, headers }) {
  const [host, port] = address.split(":");
  const lines = Object.entries(headers).filter(([name]) => name !== "sec-websocket-extensions");
  const socket = net.connect(Number(port), host);
  socket.write(`GET ${url} HTTP/1.1\r\n${lines.map(([name, value]) => `${name}: ${value}\r\n`).join("")}\r\n`);
  return socket;
}
