import { backoff } from "../base/backoff.js";
import { toBase64 } from "../base/base64.js";
import { guarded, usualTimeLimit } from "../base/callback.js";
import { currentParams } from "../base/options.js";
import { bytesOf } from "../base/utf8.js";
import { ChannelState, namesUser } from "../channel/channel.js";
import { Connection, closeNormal } from "../connection/connection.js";
import { credentialsIn } from "../login/hints.js";
import { decodeFrame, encodeFrame } from "./frame.js";

/** @import { Params, Transport } from "../../phoenix.js" */
/** @import { Frame } from "../connection/wire.js" */

/**
 * closeQuietly closes a connection, and ignores its later events.
 * @type {(conn: Transport, code: number, reason: string) => void}
 */
export function closeQuietly(conn, code, reason) {
  conn.onopen = conn.onerror = conn.onmessage = conn.onclose = () => {};
  conn.close(code, reason);
}

/** WebSocketWire is the wire of a client without phoenix.js. */
export class WebSocketWire {
  /**
   * @param {string} caller names the class of the client in errors
   * @param {string} url
   * @param {import("../../index.js").ClientOptions} options
   */
  constructor(caller, url, { params, transport, heartbeatIntervalMs = 30_000 }) {
    if (!/^((ws|http)s?:\/)?\/[^?#]*$/.test(url)) {
      const rule = "the URL must be that of a mount, such as wss://example.com/socket or /socket";
      throw new TypeError(`${caller}: ${rule}; put a query into params`);
    }
    if (!(heartbeatIntervalMs > 0)) throw new TypeError(`${caller}: heartbeatIntervalMs must be a positive number`);
    this.caller = caller;
    this.url = url;
    this.params = () => currentParams(params);
    this.protocols = /** @type {() => string[] | undefined} */ (() => undefined);
    this.transport = transport;
    this.timing = { ...backoff, timeout: usualTimeLimit, heartbeatIntervalMs };
    this.polls = false;
    this.conn = /** @type {Transport | null} */ (null);
    this.refs = 0;
    this.channels = /** @type {Map<string, WebSocketChannel>} */ (new Map());
    /** @type {Connection} */
    this.connection = new Connection(this);
  }

  /** @returns {string} */
  credentials() {
    return credentialsIn(this.params());
  }

  /** @type {(current: () => string, param?: string) => void} */
  useToken(current, param) {
    const { params } = this;
    if (param) this.params = () => ({ ...params(), [param]: current() });
    else this.protocols = () => ["phoenix", `base64url.bearer.phx.${toBase64(bytesOf(current()))}`];
  }

  /** @returns {void} */
  dial() {
    const { connection, url, transport = globalThis.WebSocket } = this;
    if (!transport) {
      const advice = 'pass the class of the package "ws" as the option transport';
      throw new TypeError(`${this.caller}: this platform has no WebSocket; ${advice}`);
    }
    const absolute = url.startsWith("/") ? new URL(url, location.href).href : url;
    const mount = absolute.replace(/^http/, "ws").replace(/\/$/, "");
    const query = queryOf({ ...this.params(), vsn: "2.0.0", ...connection.identity.handshakeParams() }).join("&");
    const conn = /** @type {Transport} */ (new transport(`${mount}/websocket?${query}`, this.protocols()));
    this.conn = conn;
    conn.binaryType = "arraybuffer";
    conn.onopen = () => connection.opened();
    conn.onclose = (event) => connection.drop(event);
    conn.onerror = () => connection.isOpen || connection.drop({}); // Node reports no close after a failed handshake
    conn.onmessage = ({ data }) => {
      const frame = guarded(connection.report, () => decodeFrame(data));
      if (frame && connection.receive(frame, data)) this.channels.get(frame.topic)?.receive(frame);
    };
  }

  /** @returns {void} */
  redial() {
    void this.connection.connector.attempt();
  }

  /** @returns {void} */
  hangUp() {
    if (this.conn) closeQuietly(this.conn, closeNormal, "");
    this.conn = null;
    for (const { state } of this.channels.values()) state.abandon("connection lost");
  }

  /** @returns {string} */
  makeRef() {
    return String(++this.refs);
  }

  /** @type {(frame: Frame) => void} */
  write(frame) {
    if (!this.connection.isOpen) return;
    const data = encodeFrame(frame);
    this.connection.sizes.written(frame.ref, data);
    this.conn?.send(data);
  }

  /** @type {(topic: string, params: () => Params) => ChannelState} */
  channel(topic, params) {
    const channel = new WebSocketChannel(this, topic, params);
    this.channels.set(topic, channel);
    return channel.state;
  }
}

/**
 * queryOf writes nested values as Phoenix reads them, such as a[b]=c.
 * @type {(params: object, parent?: string) => string[]}
 */
export function queryOf(params, parent) {
  return Object.entries(params).flatMap(([key, value]) => {
    const name = parent ? `${parent}[${key}]` : key;
    if (value === undefined || value === null) return [];
    if (typeof value === "object") return queryOf(value, name);
    return `${encodeURIComponent(name)}=${encodeURIComponent(value)}`;
  });
}

/** WebSocketChannel writes the joins of one topic, and passes on the frames of the latest one. */
class WebSocketChannel {
  /**
   * @param {WebSocketWire} socket
   * @param {string} topic
   * @param {() => Params} params
   */
  constructor(socket, topic, params) {
    this.socket = socket;
    this.topic = topic;
    this.params = params;
    this.status = /** @type {import("../../index.js").ChannelStatus} */ ("waiting");
    this.joinRef = /** @type {string | null} */ (null);
    /** @type {ChannelState} */
    this.state = new ChannelState(socket.connection, this);
  }

  /** @returns {void} */
  join() {
    const { socket, state } = this;
    if (!state.beginJoin() || !socket.connection.isOpen) return;
    this.status = "joining";
    this.joinRef = socket.makeRef();
    state.after(state.timeLimit.limit(), () => {
      state.write("phx_leave", {});
      this.abandon("timeout");
      state.joinTimedOut();
    });
    state.write("phx_join", { ...this.params(), ...state.joinParams() }, this.joinRef);
  }

  /** @type {(frame: Frame) => void} */
  receive(frame) {
    const { state } = this;
    const { event, payload, ref, join_ref } = frame;
    if (join_ref && join_ref !== this.joinRef) return;
    const reply = event === "phx_reply" && ref === this.joinRef && this.status === "joining" ? Object(payload) : null;
    if (event === "phx_close") return this.close(payload);
    if (this.status !== "joined" && !reply && event !== "phx_error" && !namesUser(frame)) return;
    state.receive(frame);
    if (reply?.status === "ok") {
      this.status = "joined";
      state.joined(reply.response);
    } else if ((reply || event === "phx_error") && !state.ended) {
      this.status = "waiting";
      state.pause();
    }
    state.onChange();
  }

  /** @type {(reason: string) => void} */
  abandon(reason) {
    if (this.status === "joining") this.joinRef = null; // the phx_close of this join must not close the channel
    this.receive({ topic: this.topic, event: "phx_error", payload: { reason }, ref: null, join_ref: null });
  }

  /** @returns {void} */
  leave() {
    if (this.joinRef) this.state.write("phx_leave", {});
    this.close(null);
  }

  /** @type {(payload: unknown) => void} */
  close(payload) {
    this.status = "closed";
    this.socket.channels.delete(this.topic);
    this.state.closed(payload);
    this.state.onChange();
  }
}
