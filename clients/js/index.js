// Resumes channels of phoenix.js after a reconnect, and renews tokens. This is one file
// without imports, so that a page can load it without a bundler.

const cursorEvent = "skein:cursor";
const lost = "s:0:1"; // no history has this position, so the next join reports a gap
const maxConnections = 4; // earlier connections whose own messages a replay leaves out

/**
 * resume lets a channel receive the messages that it missed while it was not joined. The server
 * replies to each join with a cursor, a position in the history of the topic, and each broadcast
 * moves it.
 * @param {import("./phoenix.js").Channel} channel
 * @param {import("./index.js").ResumeOptions} options
 * @returns {import("./index.js").Resumption}
 */
export function resume(channel, { since = null, onGap, onLoad } = {}) {
  if (channel.joinedOnce) throw new Error(`resume: channel "${channel.topic}" is joined already; call resume before join`);
  const { joinPush, trigger, push } = channel;
  let cursor = since;
  let started = since !== null; // false until there are messages that can be missed
  let connections = /** @type {string[]} */ ([]);
  let everyOffset = false; // older edges skip the offsets of binary and own messages
  let mayJump = false; // there may be such messages

  addParams(channel, () => ({ _skein: { since: cursor, connections } }));
  joinPush.receive("ok", (reply) => {
    const { cursor: at = null, recovered, connection } = reply?._skein ?? {}; // absent if the topic has no history
    const first = !started;
    const gap = started && (cursor === null || !recovered);
    [cursor, started, everyOffset] = [at, true, connection !== undefined];
    if (connection) connections = [...new Set([connection, ...connections])].slice(0, maxConnections);
    if (gap) onGap?.();
    if (gap || first) onLoad?.();
  });

  const rejoin = () => channel.isJoined() && channel.trigger("phx_error", { reason: "messages missing" });
  // Before 1.8.2, phoenix.js replaces an expired long-poll session without joining again.
  channel.stateChangeRefs.push(channel.socket.onOpen(rejoin));

  /** @type {(event: string, position: string) => boolean} reports whether the message is the next one */
  const advance = (event, position) => {
    const steps = distance(cursor, position);
    if (steps <= 0) return false;
    if (steps === 1 || (steps > 1 && !everyOffset && (mayJump || event === cursorEvent))) {
      cursor = position;
      return true;
    }
    if (Number.isNaN(steps)) cursor = lost;
    rejoin();
    return false;
  };
  // Not onMessage, so that the application can replace it.
  channel.trigger = (event, payload, ref, joinRef) => {
    const positioned = typeof ref === "string" && ref[1] === ":"; // the refs of replies are numbers
    const binary = !joinRef && (payload instanceof ArrayBuffer || "_skein_b64" in Object(payload)); // the latter over long-poll
    mayJump ||= binary;
    if ((positioned || binary) && !channel.isJoined()) return; // of a join that was given up; the next one repeats it
    if (!positioned || advance(event, ref)) trigger.call(channel, event, payload, ref, joinRef);
  };
  channel.push = (...args) => {
    mayJump = true;
    return push.apply(channel, args);
  };

  return {
    get cursor() {
      return cursor;
    },
  };
}

/**
 * distance returns the number of messages between two positions, or NaN if their epochs differ.
 * @param {string | null} from
 * @param {string} to
 * @returns {number}
 */
function distance(from, to) {
  const [a, b] = [String(from).split(":"), to.split(":")];
  return a[1] === b[1] ? parseInt(b[2], 36) - parseInt(a[2], 36) : NaN;
}

/**
 * addParams adds parameters to every later join of a channel.
 * @param {import("./phoenix.js").Channel} channel
 * @param {() => object} more
 * @returns {void}
 */
function addParams({ joinPush }, more) {
  const params = joinPush.payload;
  joinPush.payload = () => ({ ...params.call(joinPush), ...more() });
}

/**
 * authenticate keeps the token of a socket valid, while it is connected and for each reconnect.
 * @param {import("./phoenix.js").Socket} socket
 * @param {() => string | Promise<string>} getToken
 * @param {import("./index.js").AuthenticateOptions} options
 * @returns {void}
 */
export function authenticate(socket, getToken, { param, onError = console.error } = {}) {
  if (socket.conn) throw new Error("authenticate: the socket is connected already; call authenticate before connect");
  const { connect, disconnect, params } = socket;
  const token = new Token(getToken, socket.timeout, onError);
  let accepted = false; // the latest attempt opened the socket; browsers do not reveal why one failed
  let attempts = 0;

  if (!param && "authToken" in socket) {
    // The first versions of 1.8 expect a string, later ones a function.
    socket.authToken = Object.assign(() => token.text, { toString: () => token.text });
  } else {
    socket.params = () => ({ ...params(), [param ?? "token"]: token.text });
  }
  socket.onOpen(() => (accepted = true));
  socket.connect = async (...args) => {
    const attempt = ++attempts;
    const ready = (accepted && !token.expired()) || (await token.renew()) || !token.expired();
    if (attempt !== attempts) return;
    accepted = false;
    if (ready) connect.apply(socket, args);
    else socket.reconnectTimer.scheduleTimeout();
  };
  socket.disconnect = (...args) => {
    attempts++;
    token.forget(); // the next connect may be that of another user
    disconnect.apply(socket, args);
  };
  socket.onMessage(async ({ topic, event, payload }) => {
    const warned = event === "skein:token_expired";
    const error = event === "phx_error" ? payload : event === "phx_reply" && payload.status === "error" ? payload.response : null;
    if (!warned && error?.reason !== "token expired") return;
    const channel = socket.channels.find((c) => c.topic === topic);
    if (!channel || hasToken(channel.params()) || !(await token.renew())) return;
    if (channel.isJoined()) channel.push("skein:token", { token: token.text });
    else if (!hasToken(channel.joinPush.payload())) addParams(channel, () => ({ token: token.text }));
  });
}

/** @type {(params?: Record<string, unknown>) => boolean} */
const hasToken = (params) => Boolean(params?.token || params?.access_token);

/** Token is the latest token of a socket. */
class Token {
  /**
   * @param {() => string | Promise<string>} get
   * @param {number} timeout in milliseconds
   * @param {(error: unknown) => void} onError
   */
  constructor(get, timeout, onError) {
    this.get = get;
    this.timeout = timeout;
    this.onError = onError;
    this.text = "";
    this.renewal = /** @type {Promise<boolean> | null} */ (null);
  }

  /** @returns {void} */
  forget() {
    [this.text, this.renewal] = ["", null];
  }

  /** @returns {boolean} whether there is no token, or one that has expired by the clock of this device */
  expired() {
    try {
      return JSON.parse(atob(this.text.split(".")[1].replace(/-/g, "+").replace(/_/g, "/"))).exp * 1000 <= Date.now();
    } catch {
      return this.text === ""; // only the server can judge a token that is not a JWT
    }
  }

  /** @returns {Promise<boolean>} whether there is a new token; concurrent calls share one request */
  renew() {
    /** @type {Promise<boolean>} */
    const renewal = (this.renewal ??= this.request().then((text) => {
      if (this.renewal !== renewal) return false;
      [this.text, this.renewal] = [text || this.text, null];
      return text !== "";
    }));
    return renewal;
  }

  /** @returns {Promise<string>} a new token, or an empty string after an error */
  async request() {
    let timer;
    const late = new Promise((_, reject) => {
      timer = setTimeout(reject, this.timeout, new Error(`authenticate: getToken took more than ${this.timeout} ms`));
    });
    try {
      const text = await Promise.race([this.get(), late]);
      if (typeof text !== "string" || text === "") throw new TypeError("authenticate: getToken must return the token as a string");
      return text;
    } catch (error) {
      this.onError(error);
      return "";
    } finally {
      clearTimeout(timer);
    }
  }
}

// After n failed attempts, clients wait up to 1, 2, 4, 8, and then 10 seconds.
/** @type {(tries: number) => number} */
const limit = (tries) => Math.min(1000 * 2 ** (tries - 1), 10_000);

/**
 * backoff contains options for Socket. Without them, all clients of an edge that stops
 * reconnect at the same time.
 * @type {typeof import("./index.js").backoff}
 */
export const backoff = {
  reconnectAfterMs: (tries) => limit(tries) * Math.random(),
  rejoinAfterMs: (tries) => limit(tries) * (0.5 + Math.random() / 2), // the socket is open, and the edge rejected the join
};
