// Thousands of minimal clients in one process. They select an edge by its weight, so they need
// no load balancer.

import { connect } from "node:net";
import WebSocket from "ws";
import { eventually } from "./wait.mjs";

/** Weights reads the agent ports of the edges of a fleet, as HAProxy does. */
export class Weights {
  #fleet;
  #byId = new Map();
  #turn = 0;
  #timer = setInterval(() => this.#read(), 500).unref();

  constructor(fleet) {
    this.#fleet = fleet;
  }

  stop() {
    clearInterval(this.#timer);
  }

  /** next returns the edges with the highest weight in turns. */
  next() {
    const weight = ({ id }) => this.#byId.get(id) ?? 100;
    const highest = Math.max(...this.#fleet.edges.map(weight));
    const best = this.#fleet.edges.filter((edge) => weight(edge) === highest);
    return best[this.#turn++ % best.length];
  }

  #read() {
    for (const { id, agent } of this.#fleet.edges) {
      const [host, port] = agent.split(":");
      connect(port, host).on("error", () => {}).on("data", (text) => this.#byId.set(id, Number(/(\d+)%/.exec(text)?.[1] ?? 0)));
    }
  }
}

/** Swarm is clients in rooms of 20. They reconnect, and publish 20 messages per second together. */
export class Swarm {
  #weights;
  #sockets = [];
  #turn = 0;
  #timer = setInterval(() => this.#tick(), 50);

  constructor(weights) {
    this.#weights = weights;
  }

  /** grow connects clients until there are count of them. */
  async grow(count) {
    while (this.#sockets.length < count) {
      for (let n = 0; n < 100 && this.#sockets.length < count; n++) this.#open(this.#sockets.length);
      await eventually("the clients are connected", () => this.#sockets.every(({ readyState }) => readyState === WebSocket.OPEN));
    }
  }

  stop() {
    clearInterval(this.#timer);
    for (const socket of this.#sockets.splice(0)) socket.terminate();
  }

  #open(i) {
    this.#sockets[i] = new WebSocket(`${this.#weights.next().socket}/websocket?vsn=2.0.0`)
      .on("open", () => this.#send(i, "phx_join"))
      .on("error", () => {}) // close follows
      .on("close", () => setTimeout(() => this.#sockets[i] && this.#open(i), 10));
  }

  #send(i, event, topic = `room:${Math.floor(i / 20)}`) {
    const socket = this.#sockets[i];
    if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(["1", "1", topic, event, {}]));
  }

  #tick() {
    const { length } = this.#sockets;
    this.#send(Math.floor(Math.random() ** 4 * length), "message"); // the first rooms are the busiest
    const ticks = 600; // 30 s between the heartbeats of a client
    for (let i = this.#turn++ % ticks; i < length; i += ticks) this.#send(i, "heartbeat", "phoenix");
  }
}
