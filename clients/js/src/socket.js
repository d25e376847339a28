import { Hold } from "./backoff.js";
import { Logins } from "./login.js";
import { SizeGuard } from "./size.js";

/** @import { Closing, PollResponse, Socket, Transport } from "../phoenix.js" */
/** @import { Authenticator } from "./authenticator.js" */
/** @import { ChannelState } from "./channel.js" */
/** @import { Login } from "./login.js" */

const closeNormal = 1000;
const closeTooLarge = 1009;
const closeRefused = 4429; // the reason is JSON with the time to wait
const closeSessionGone = 3410; // long-poll
const closeKicked = [1001, 1008, closeSessionGone]; // a new token may let the client return

/** @type {WeakMap<Socket, SocketState>} */
const socketStates = new WeakMap();

/** SocketState owns what the channels of a socket share. No other code hooks into the connections of phoenix.js. */
export class SocketState {
  /** @type {(socket: Socket) => SocketState} */
  static of(socket) {
    return socketStates.get(socket) ?? new SocketState(socket);
  }

  /** @param {Socket} socket */
  constructor(socket) {
    this.socket = socket;
    this.channels = /** @type {Set<ChannelState>} */ (new Set());
    this.hold = new Hold(socket.reconnectTimer);
    this.logins = new Logins();
    this.sizes = new SizeGuard(this.channels);
    this.authenticator = /** @type {Authenticator | null} */ (null); // with authenticate
    this.attempts = 0; // calls of connect and disconnect; each one cancels those that wait
    this.dial = /** @type {(() => void) | null} */ (null); // of the latest connect, until a disconnect
    this.opened = socket.isConnected() ? socket.conn : null;
    this.abandoned = /** @type {Transport | null} */ (null); // the latest connection that open has closed

    socketStates.set(socket, this);
    if (socket.conn || socket.establishedConnections > 0) {
      this.logins.begin();
      this.logins.learn(this.logins.current, this.credentials());
    }
    this.hook();
  }

  /** @returns {void} */
  hook() {
    const { socket } = this;
    const { connect, disconnect, encode, endPointURL, transportConnect } = socket;
    socket.connect = (...args) => this.connect(() => connect.apply(socket, args), args[0]);
    socket.disconnect = (callback, ...args) => {
      this.attempts++;
      this.dial = null;
      this.logins.end();
      this.authenticator?.forget(); // the next connect may be that of another user
      disconnect.call(socket, () => {
        if (!socket.conn) this.dial?.(); // older versions of phoenix.js ignore a connect while they close a connection
        callback?.();
      }, ...args);
    };
    // Browsers hide the response to a handshake. With this parameter, a refusal is a close frame instead.
    socket.endPointURL = () => `${endPointURL.call(socket)}&_skein_wait=1`;
    socket.transportConnect = () => {
      this.logins.connected = this.logins.current;
      clearTimeout(socket.reconnectTimer.timer); // older versions of phoenix.js would tear down the new connection, and lose its token
      transportConnect.call(socket);
      this.watchPolls(socket.conn);
    };
    socket.encode = (message, callback) => encode.call(socket, message, (frame) => {
      this.sizes.written(message.ref, typeof frame === "string" ? frame.length : frame.byteLength);
      return callback(frame);
    });
    this.watchPolls(socket.conn);
    socket.onOpen(() => this.open());
    socket.onClose((event) => this.closed(event ?? {}));
    socket.onMessage(() => this.hold.release());
  }

  /** @type {(dial: () => void, params?: unknown) => void | Promise<void>} */
  connect(dial, params) {
    const { authenticator, logins } = this;
    const attempt = ++this.attempts;
    logins.begin();
    this.learn(logins.current, authenticator ? null : this.credentials(params));
    if (attempt !== this.attempts) return; // the user has changed, and another attempt follows
    const proceed = () => {
      this.dial = dial;
      dial();
    };
    if (!authenticator) return proceed();
    return authenticator.prepare().then((ready) => {
      if (attempt !== this.attempts) return;
      if (ready) proceed();
      else this.socket.reconnectTimer.scheduleTimeout();
    });
  }

  /**
   * @param {unknown} [given] the argument of connect, which replaces the parameters of the socket
   * @returns {string} what the socket sends to identify itself, except for cookies
   */
  credentials(given) {
    const { authToken } = this.socket;
    const params = (typeof given === "function" ? given() : given) || this.socket.params();
    return String((typeof authToken === "function" ? authToken() : authToken) || params.token || params.access_token || JSON.stringify(params));
  }

  /** @returns {Login} the login to which a new message belongs */
  author() {
    if (this.logins.getUser) this.learn(this.logins.current, null);
    return this.logins.current;
  }

  /** @type {(login: Login, credentials: string | null) => void} applies what the credentials of a login say about its user */
  learn(login, credentials) {
    const { logins, socket } = this;
    const before = logins.current;
    if (!logins.learn(login, credentials)) return;
    // A connection keeps its user, so the new one needs another.
    if (logins.current !== before && logins.active) {
      const attempt = this.attempts + 1;
      socket.disconnect(() => attempt === this.attempts && socket.connect());
    }
    this.identified();
  }

  /** @returns {void} */
  identified() {
    for (const channel of this.channels) channel.identified();
  }

  /** @returns {void} */
  open() {
    const { socket } = this;
    const { conn } = socket;
    // Before 1.8.2, phoenix.js replaces a long-poll session that has ended. It keeps the old token, and joins nothing.
    if (this.authenticator && (conn === this.opened || this.authenticator.expiredInHandshake())) {
      this.logins.connected = {}; // its user is in doubt, so it carries no message
      this.abandoned = conn;
      setTimeout(() => socket.conn === conn && socket.isConnected() && conn?.close(closeSessionGone, "session gone"));
    }
    this.opened = conn;
    this.sizes.reset();
    this.authenticator?.judged(true);
    for (const channel of this.channels) channel.opened();
  }

  /** @type {(event: Closing) => void} */
  closed({ code = 0, reason = "" }) {
    const { socket } = this;
    if (closeKicked.includes(code)) this.authenticator?.judged(false);
    // The edge confirms a close with this code, after which older versions of phoenix.js do not reconnect.
    if (code === closeNormal && socket.conn === this.abandoned && !socket.closeWasClean) socket.reconnectTimer.scheduleTimeout();
    if (code === closeTooLarge) this.sizes.refused();
    if (code === closeRefused && !socket.closeWasClean) {
      this.refused(parseRefusal(reason));
      clearTimeout(socket.fallbackTimer); // WebSockets work, so long-poll would only add to the load
      socket.reconnectTimer.scheduleTimeout(); // replaces the attempt that phoenix.js has just planned
    }
  }

  /** @type {(refusal: { retry_after_ms?: unknown } | null) => void} */
  refused(refusal) {
    this.hold.refused(refusal);
    this.authenticator?.judged(true); // a new token would not help, and costs the busy backend a request
  }

  /** @type {(conn: Transport | null) => void} reads the parts of long-poll responses that phoenix.js drops */
  watchPolls(conn) {
    const ajax = conn?.ajax;
    if (!conn || !ajax) return;
    conn.ajax = (method, headers, body, onTimeout, callback) => ajax.call(conn, method, headers, body, onTimeout, (response) => {
      if (conn === this.socket.conn) this.polled(method, response);
      callback(response);
    });
  }

  /** @type {(method: string, response: PollResponse | null) => void} */
  polled(method, response) {
    if (method === "GET" && response?.retry_after_ms !== undefined) this.refused(response);
    if (method === "POST" && response?.status === 413) this.sizes.refused();
    if (method === "POST" && response?.status === undefined) this.sizes.perhapsRefused(); // the error page of a proxy, or no network
  }
}

/** @type {(reason: string) => { retry_after_ms?: unknown } | null} */
function parseRefusal(reason) {
  try {
    return JSON.parse(reason);
  } catch {
    return null; // a proxy has changed the reason, so the usual backoff applies
  }
}
