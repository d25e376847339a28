// Stands for Skein and its outbox reader: joins, histories and heartbeats, as in tests/clients/specification.md.

import { clock } from "./clock.mjs";

export class Edge {
  sockets = new Set();
  #histories = new Map();
  #epoch = 1;
  #outbox = [];
  #isReading = true;

  publish(topic, event, payload) {
    this.#outbox.push([topic, event, payload]);
    clock.after(5, () => this.setReading(this.#isReading));
  }

  setReading(isReading) {
    this.#isReading = isReading;
    if (!isReading) return;

    for (const [topic, event, payload] of this.#outbox.splice(0)) {
      const history = this.#historyOf(topic);
      const frame = [null, this.#cursor(history.length + 1), topic, event, payload];
      history.push(frame);
      for (const socket of this.sockets) if (socket.topics.has(topic)) socket.deliver(frame);
    }
  }

  /** crash loses all histories and sockets. */
  crash() {
    this.#histories.clear();
    this.#epoch++;
    for (const socket of this.sockets) socket.drop();
  }

  /** receive handles a frame of a client. */
  receive(socket, [joinRef, ref, topic, event, payload]) {
    const reply = (response, status = "ok") => socket.deliver([joinRef, ref, topic, "phx_reply", { status, response }]);
    if (event === "phx_leave") socket.topics.delete(topic);
    if (event !== "phx_join") return reply({});
    if (topic.split(":")[1] !== socket.user) return reply({ reason: "not allowed for this user" }, "error");

    const history = this.#historyOf(topic);
    const [, epoch, offset] = payload._skein.since?.split(":") ?? [];
    const recovered = epoch === undefined || epoch === String(this.#epoch);
    const start = epoch && recovered ? parseInt(offset, 36) : history.length;

    socket.topics.add(topic);
    reply({ _skein: { cursor: this.#cursor(start), recovered, connection: "c" } });
    for (const frame of history.slice(start)) socket.deliver(frame);
  }

  #historyOf(topic) {
    if (!this.#histories.has(topic)) this.#histories.set(topic, []);
    return this.#histories.get(topic);
  }

  #cursor(offset) {
    return `s:${this.#epoch}:${offset.toString(36)}`;
  }
}

/** socketClassOf returns the WebSocket of a tab. */
export function socketClassOf(tab) {
  const { device, device: { world: { edge } } } = tab;

  return class {
    readyState = 0;
    bufferedAmount = 0;
    topics = new Set();
    isSilent = false;
    device = device;

    constructor(url, protocols) {
      this.user = Buffer.from(protocols[1].split(".").at(-1), "base64url").toString();

      this.#later(() => {
        if (!device.isOnline) return this.drop();
        this.readyState = 1;
        edge.sockets.add(this);
        this.onopen?.({});

        const isExpected = new URL(url).searchParams.get("_skein_user") === this.user;
        if (isExpected) this.deliver([null, null, "phoenix", "skein:user", { user: this.user }]);
        else this.drop(4403, '{"reason":"another user"}');
      });
    }

    send(text) {
      this.#later(() => edge.receive(this, JSON.parse(text)));
    }

    deliver(frame) {
      this.#later(() => this.readyState === 1 && this.onmessage?.({ data: JSON.stringify(frame) }));
    }

    close() {
      this.drop();
    }

    drop(code = 1006, reason = "") {
      edge.sockets.delete(this);
      this.readyState = 3;
      this.#later(() => this.onclose?.({ code, reason }));
    }

    #later(run) {
      clock.after(device.latency, () => this.isSilent || run(), tab);
    }
  };
}
