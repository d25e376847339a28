import { guarded } from "../base/callback.js";
import { now } from "../base/clock.js";
import { pageIsHiding } from "../base/device.js";
import { soon } from "../base/microtask.js";
import { utf8 } from "../base/utf8.js";
import { Connection, closeForbidden, closeNormal, closeRestart, closeSessionGone } from "../connection/connection.js";
import { credentialsIn } from "../login/hints.js";
import { PhoenixChannel } from "./phoenix-channel.js";
import { HookCheck, keepHooked, requireParts, socketParts } from "./phoenix-hooks.js";
import { closeQuietly, queryOf } from "./websocket.js";

/** @import { Channel, Closing, Listener, Params, PollResponse, Socket, Transport } from "../../phoenix.js" */
/** @import { Frame } from "../connection/wire.js" */

const closingTime = 3000; // for which phoenix.js lets the callback of disconnect wait
const timerPrecision = 0.99; // a timeout can end a little earlier than the clock says

/**
 * wireOf returns the wire of an object of phoenix.js, and creates it once. The object may be behind
 * a Proxy, as in reactive() of Vue. A Proxy has its own identity and wraps the objects in its
 * properties, but not the result of a function. phoenix.js compares identities too, so a wire
 * works with the original where the Proxy reveals it.
 * @template {object} T
 * @template W
 * @param {T & { skeinWire?: () => W, __v_raw?: T }} object
 * @param {(original: T) => W} create
 * @returns {W}
 */
function wireOf(object, create) {
  if (object.skeinWire) return object.skeinWire();
  if (object.__v_raw) return wireOf(object.__v_raw, create);
  const wire = create(object);
  object.skeinWire = () => wire;
  return wire;
}

/** @type {(socket: Socket) => PhoenixSocket} */
export const adoptSocket = (socket) => wireOf(socket, (original) => new PhoenixSocket(original));

/** @type {(channel: Channel) => PhoenixChannel} */
export const adoptChannel = (channel) => adoptSocket(channel.socket).adopt(channel);

/**
 * PhoenixSocket makes a wire of a Socket of phoenix.js. The socket keeps its methods and listeners,
 * and its Connection takes over reconnects and heartbeats. No other code hooks into a Socket.
 */
class PhoenixSocket {
  /** @param {Socket} socket */
  constructor(socket) {
    requireParts(socket, socketParts);
    const { connect, onConnClose, replaceTransport } = socket;
    this.socket = socket;
    this.timing = socket;
    this.stock = { connect, onConnClose, replaceTransport };
    this.primary = socket.transport;
    /**
     * The latest long-poll connection.
     * @type {Transport | null}
     */
    this.watched = null;
    /**
     * The latest connection whose end the listeners know.
     * @type {Transport | null}
     */
    this.announced = null;
    /** @type {Connection} */
    this.connection = new Connection(this);
    this.hooks = new HookCheck((error) => this.halt(error));
    /** The hooks through which each handshake must get its parameters and its token. */
    this.handshakeHooks = ["endPointURL"];
    /** The latest connection whose handshake was checked, or which the socket has begun on its own. */
    this.confirmed = socket.conn;
    /**
     * The onError of authenticate, which learns of a failed hook too.
     * @type {((error: unknown) => void) | null}
     */
    this.tokenReport = null;

    this.hookCommands();
    this.hookEvents();
    this.guardListeners();
    this.takeOver();

    // The application may adopt the socket within a listener, whose event has not passed the hooks.
    soon(() => this.checkHooks());
  }

  /** @returns {boolean} */
  get polls() {
    return Boolean(this.socket.conn?.skipHeartbeat);
  }

  /**
   * takeOver continues what the socket has begun on its own.
   * @returns {void}
   */
  takeOver() {
    const { socket, connection } = this;
    const { identity } = connection;
    const used = socket.conn || socket.establishedConnections > 0;
    socket.clearHeartbeats();
    this.watchPolls(socket.conn);
    if (used) {
      identity.begin();
      void identity.prepare(); // without getToken, it only reads the credentials of the socket
    }
    if (socket.connectClock > 1 && !socket.closeWasClean) {
      connection.expectOpen();
      if (socket.isConnected()) connection.opened();
    } else {
      identity.end();
    }
    for (const channel of socket.channels) this.adopt(channel);
  }

  /** @returns {void} */
  hookCommands() {
    const { socket, connection, stock } = this;
    const { connector } = connection;
    const { channel, endPointURL, remove } = socket;
    let isTearingDown = false;
    socket.connect = (params) => {
      // Some versions of phoenix.js tear down and reconnect whenever the tab is shown, even after a logout.
      if (isTearingDown && connector.state === "closed") return;
      if (params) socket.params = typeof params === "function" ? params : () => params;
      return connector.state === "waiting" && !socket.conn ? connector.attempt() : connection.connect();
    };
    socket.disconnect = (callback, code, reason) => {
      const { conn } = socket;
      socket.connectClock++; // otherwise phoenix.js could connect at pageshow
      if (conn && pageIsHiding()) connector.suspend(); // the call of phoenix.js, which is no logout
      else connection.disconnect({ code, reason });
      if (callback) whenClosed(conn, callback);
    };
    socket.teardown = (callback, code, reason) => {
      if (socket.conn) connection.drop({ code, reason });
      isTearingDown = true;
      try {
        callback?.();
      } finally {
        isTearingDown = false;
      }
    };
    socket.replaceTransport = (transport) => {
      socket.teardown();
      return stock.replaceTransport.call(socket, transport);
    };
    socket.channel = (...args) => this.adopt(channel.apply(socket, args)).channel;
    socket.remove = (closed) => {
      const others = socket.channels.filter((each) => each !== closed);
      remove.call(socket, closed);
      socket.channels = others; // the first versions of 1.7 also remove every channel that waits for its join
    };
    socket.push = socket.push.bind(socket); // a channel behind a Proxy would wrap the transport too
    socket.endPointURL = () => {
      this.hooks.ran("endPointURL");
      return [endPointURL.call(socket), ...queryOf(connection.identity.handshakeParams())].join("&");
    };
  }

  /** @returns {void} */
  hookEvents() {
    const { socket, connection, hooks } = this;
    const { onConnOpen, transportConnect } = socket;
    socket.transportConnect = () => {
      if (connection.connector.state === "closed") return; // a fallback to long-poll has outlasted a disconnect
      connection.expectOpen();
      transportConnect.call(socket);
      this.watchPolls(socket.conn);
    };
    socket.onConnOpen = () => {
      hooks.ran("onConnOpen");
      const isSound = this.confirmHandshake();
      if (isSound) connection.opened(() => onConnOpen.call(socket));
      socket.clearHeartbeats(); // the Connection sends its own
    };
    keepHooked(socket, "decode", (decode) => (data, callback) => decode.call(socket, data, (frame) => {
      const mayPass = connection.receive(frame, data);
      if (!mayPass) return;

      hooks.ran("decode");
      callback(frame);
    }));
    socket.onConnClose = (event) => {
      // Pages look for a logout in onError, which a browser calls only for a handshake that fails.
      if (event?.code === closeForbidden) {
        for (const [, listener] of [...socket.stateChangeCallbacks.error]) listener(event);
      }
      this.announced = socket.conn;
      socket.closeWasClean = true; // otherwise phoenix.js reconnects by itself, even within a retry time
      clearTimeout(socket.fallbackTimer); // after a refusal, long-poll would only add to the load
      connection.closed(event ?? {});
      this.announceClose(event);
    };
    keepHooked(socket, "encode", (encode) => (frame, callback) => encode.call(socket, frame, (data) => {
      if (frame.event === "phx_join") hooks.ran("encode");
      connection.sizes.written(frame.ref, data);
      return callback(data);
    }));
  }

  /**
   * checkHooks lets each public event of the socket confirm the hook that precedes it.
   * @returns {void}
   */
  checkHooks() {
    const { socket, hooks } = this;
    socket.onOpen(() => hooks.confirm("onConnOpen"));
    socket.onMessage(() => hooks.confirm("decode"));
    socket.onClose(() => hooks.confirm("onConnClose"));
  }

  /**
   * confirmHandshake reports whether the handshake of the open connection has passed the hooks. Otherwise the edge may
   * have admitted it without its token, or without a check of its user.
   * @returns {boolean}
   */
  confirmHandshake() {
    const { socket: { conn }, hooks } = this;
    if (!conn) hooks.fail("conn");
    if (this.polls && conn !== this.watched) hooks.fail("ajax");

    const expected = conn === this.confirmed ? [] : this.handshakeHooks;
    this.confirmed = conn;
    return hooks.confirm(...expected);
  }

  /**
   * halt ends the connection because a hook has failed, and tells each onError of the socket. Unsent messages stay in
   * their queues and stores.
   * @type {(error: Error) => void}
   */
  halt(error) {
    const { connection, tokenReport } = this;
    const ofChannels = [...connection.channels].map((channel) => channel.reporterOf({}));

    connection.disconnect();
    for (const report of new Set([connection.report, tokenReport, ...ofChannels])) report?.(error);
  }

  /**
   * announceClose tells the channels and the listeners of phoenix.js that a connection has ended.
   * @type {(event?: Closing) => void}
   */
  announceClose(event) {
    this.hooks.ran("onConnClose");
    this.stock.onConnClose.call(this.socket, event);
  }

  /**
   * After a listener that throws, phoenix.js would skip the others, and its own work.
   * @returns {void}
   */
  guardListeners() {
    const { socket, connection } = this;
    /** @type {(listener: Listener) => Listener} */
    const guard = (listener) => (...args) => guarded(connection.report, () => listener(...args));
    for (const entry of Object.values(socket.stateChangeCallbacks).flat()) entry[1] = guard(entry[1]);
    for (const name of /** @type {const} */ (["onOpen", "onClose", "onError", "onMessage"])) {
      const add = socket[name];
      socket[name] = (listener) => add.call(socket, guard(listener));
    }
  }

  /** @type {(channel: Channel) => PhoenixChannel} */
  adopt(channel) {
    return wireOf(channel, (original) => new PhoenixChannel(this.connection, original, this.hooks));
  }

  /** @type {(topic: string, params: () => Params) => import("../channel/channel.js").ChannelState} */
  channel(topic, params) {
    return this.adopt(this.socket.channel(topic, params)).state;
  }

  /** @returns {string} */
  credentials() {
    const { authToken } = this.socket;
    return String((typeof authToken === "function" ? authToken() : authToken) || credentialsIn(this.socket.params()));
  }

  /** @type {(token: () => string, param?: string) => void} */
  useToken(token, param) {
    const { socket } = this;
    if (socket.conn) throw new Error("authenticate: the socket is connected already; call authenticate before connect");

    const hook = !param && "authToken" in socket ? "authToken" : "params";
    const current = () => {
      this.hooks.ran(hook);
      return token();
    };
    this.handshakeHooks.push(hook);

    if (hook === "authToken") {
      // The first versions of 1.8 expect a string, later ones a function.
      socket.authToken = Object.assign(() => current(), { toString: current });
    } else {
      this.addParams(() => ({ [param ?? "token"]: current() }));
    }
  }

  /** @type {(further: () => Params) => void} */
  addParams(further) {
    const { socket } = this;
    const { params } = socket;
    if (socket.conn) throw new Error("SkeinClient: the Socket is connected already, so params would have no effect");
    socket.params = () => ({ ...params(), ...further() });
  }

  /** @returns {void} */
  dial() {
    const { socket, hooks } = this;
    if (hooks.error) return this.halt(hooks.error);

    this.hangUp();
    // After a moment without a network, phoenix.js would stay with long-poll for good.
    if (socket.primaryPassedHealthCheck) socket.transport = this.primary;
    this.stock.connect.call(socket);
    this.watchPolls(socket.conn); // the first versions of 1.7 have no transportConnect
  }

  /**
   * redial calls connect as phoenix.js does, because applications wrap that method.
   * @returns {void}
   */
  redial() {
    const { socket } = this;
    this.hangUp();
    if (!socket.pageHidden || this.connection.whileHidden || socket.reconnectWhenHidden) socket.connect();
  }

  /** @type {(closing?: Closing) => void} */
  hangUp({ code = closeNormal, reason = "" } = {}) {
    const { socket, stock } = this;
    const { conn, sendBuffer } = socket;
    if (conn) closeQuietly(conn, code === closeRestart ? closeNormal : code, reason); // a browser cannot send 1012
    // This forgets the connection and its timers at once, in every version.
    stock.replaceTransport.call(socket, socket.transport);
    socket.sendBuffer = sendBuffer; // the first versions of 1.7 drop the joins that wait
    if (conn && conn !== this.announced) this.announceClose({ code, reason, wasClean: true });
  }

  /** @returns {string} */
  makeRef() {
    return this.socket.makeRef();
  }

  /** @type {(frame: Frame) => void} */
  write(frame) {
    const { socket } = this;
    if (!socket.isConnected()) return; // from the buffer of phoenix.js, the frame would reach the next connection
    if (frame.payload instanceof ArrayBuffer && !writesUTF8(socket)) {
      socket.push({ ...frame, topic: utf8(frame.topic), event: utf8(frame.event), ref: utf8(frame.ref ?? "") });
    } else {
      socket.push(frame);
    }
  }

  /**
   * watchPolls reads the parts of long-poll responses that phoenix.js drops.
   * @type {(conn: Transport | null) => void}
   */
  watchPolls(conn) {
    const ajax = conn?.ajax;
    if (!conn || !ajax || conn === this.watched) return;
    this.watched = conn;
    const current = () => conn === this.socket.conn;
    /** @type {(error: unknown) => void} */
    const giveUp = (error) => {
      if (current()) this.connection.drop({ reason: "invalid response" });
      this.connection.report(error);
    };
    conn.ajax = (method, ...args) => {
      // The versions differ in the other parameters, and in their number.
      const [onTimeout, callback] = /** @type {Listener[]} */ (args.filter((arg) => typeof arg === "function"));
      const isKnown = typeof method === "string" && onTimeout?.length === 0 && callback?.length === 1;
      if (!isKnown) return this.hooks.fail("ajax");

      const { isOpen, readTimeout } = this.connection;
      const usual = this.socket.longpollerTimeout;
      conn.timeout = isOpen ? readTimeout.timeLimit.limit(usual) : usual;
      const due = now() + timerPrecision * conn.timeout;
      const timedOut = () => {
        if (!current()) return;
        if (this.connection.isOpen) readTimeout.timedOut();
        onTimeout();
        // Older versions never send again after the timeout of a POST.
        if (current()) this.connection.drop({ reason: "timeout" });
      };
      /** @type {(response: PollResponse | null) => void} */
      const responded = (response) => {
        // XMLHttpRequest first reports a timeout as an empty response.
        if (!response && now() >= due) return timedOut();
        if (current()) this.polled(method, response);
        if (!current()) return;
        // phoenix.js throws for JSON that it does not know, such as a gateway's error, and would never poll again.
        guarded(giveUp, () => callback(response));
        // phoenix.js has closed the connection, and keeps the reason to itself.
        if (response?.status === 403 && response.reason) this.connection.identity.refused(response.reason);
      };
      try {
        const hooked = args.map((arg) => (arg === onTimeout ? timedOut : arg === callback ? responded : arg));
        ajax.call(conn, method, ...hooked);
      } catch (error) {
        // Its text quotes the URL or the header with the token.
        const text = `long-poll: ${Object(error).name}; check the URL and the token for invalid characters`;
        this.connection.report(new TypeError(text));
        if (current()) this.connection.drop({ reason: "invalid request" });
      }
    };
  }

  /** @type {(method: string, response: PollResponse | null) => void} */
  polled(method, response) {
    const { connection } = this;
    const postponed = method === "GET" && response?.retry_after_ms !== undefined;
    if (postponed) connection.refused(response);
    if (method === "POST" && response?.status === 413) connection.sizes.refused();
    // A response without a status is the error page of a proxy, or means that there is no network.
    if (method === "POST" && response?.status === undefined) connection.sizes.perhapsRefused();
    // The edge takes the poll of an ended session for a new handshake. Before 1.8.2, phoenix.js would continue with the
    // old token.
    const handshake = postponed || response?.status === 410 || response?.status === 403;
    if (handshake && connection.isOpen) connection.drop({ code: closeSessionGone, reason: "session_gone" });
  }
}

/**
 * In binary frames, older versions of phoenix.js write one byte for each character.
 * @type {(socket: Socket) => boolean}
 */
function writesUTF8(socket) {
  /** @type {(ref: string) => number} */
  const size = (ref) => {
    const frame = { join_ref: "", ref, topic: "", event: "", payload: new ArrayBuffer(0) };
    return socket.defaultEncoder(frame, (data) => data.byteLength);
  };
  return size("\u00e9") > size("e");
}

/**
 * whenClosed lets a closing connection send its last frames.
 * @type {(conn: Transport | null, callback: () => unknown) => void}
 */
function whenClosed(conn, callback) {
  const closing = 2;
  if (conn?.readyState !== closing) return void callback();
  const timer = setTimeout(() => conn.onclose({}), closingTime);
  conn.onclose = () => {
    clearTimeout(timer);
    conn.onclose = () => {};
    callback();
  };
}
