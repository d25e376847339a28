// Lets channels of phoenix.js receive and send across reconnects, and renews tokens. This is one
// file without imports, so that a page can load it without a bundler.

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
export function resume(channel, { since = null, onGap, onLoad, onError = console.error } = {}) {
  if (channel.joinedOnce) throw new Error(`resume: channel "${channel.topic}" is joined already; call resume before join`);
  const { joinPush, trigger, push } = channel;
  let cursor = since;
  let started = since !== null; // false until there are messages that can be missed
  let connections = /** @type {string[]} */ ([]);
  let everyOffset = false; // older edges skip the offsets of binary and own messages
  let mayJump = false; // there may be such messages
  const [reportGap, load] = [onGap, onLoad].map((callback) => untilSuccess(channel, callback, onError));

  addParams(channel, () => ({ _skein: { since: cursor, connections } }));
  joinPush.receive("ok", (reply) => {
    const { cursor: at = null, recovered, connection } = reply?._skein ?? {}; // absent if the topic has no history
    const first = !started;
    const gap = started && (cursor === null || !recovered);
    [cursor, started, everyOffset] = [at, true, connection !== undefined];
    if (connection) connections = [...new Set([connection, ...connections])].slice(0, maxConnections);
    if (gap) reportGap();
    if (gap || first) load();
  });

  rejoinInNewSession(channel);

  /** @type {(event: string, position: string) => boolean} reports whether the message is the next one */
  const advance = (event, position) => {
    const steps = distance(cursor, position);
    if (steps <= 0) return false;
    if (steps === 1 || (steps > 1 && !everyOffset && (mayJump || outboxes.has(channel) || event === cursorEvent))) {
      cursor = position;
      return true;
    }
    if (Number.isNaN(steps)) cursor = lost;
    rejoin(channel);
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
 * untilSuccess returns a function that calls callback until it succeeds, the channel is closed, or
 * a later call takes over.
 * @param {import("./phoenix.js").Channel} channel
 * @param {(() => unknown) | undefined} callback
 * @param {(error: unknown) => void} onError
 * @returns {() => void}
 */
function untilSuccess(channel, callback, onError) {
  let latest = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  /** @type {(tries: number) => Promise<void>} */
  const attempt = async (tries) => {
    const own = ++latest;
    clearTimeout(timer);
    try {
      await callback?.();
    } catch (error) {
      if (own === latest && !ended(channel)) timer = setTimeout(() => attempt(tries + 1), backoff.rejoinAfterMs(tries));
      onError(error);
    }
  };
  channel.onClose(() => clearTimeout(timer));
  return () => void attempt(1);
}

/** @type {(channel: import("./phoenix.js").Channel) => boolean} reports whether a channel never joins again */
const ended = (channel) => channel.joinedOnce && (channel.isClosed() || channel.isLeaving());

/** @type {(channel: import("./phoenix.js").Channel) => unknown} */
const rejoin = (channel) => channel.isJoined() && channel.trigger("phx_error", { reason: "messages missing" });

/**
 * Before 1.8.2, phoenix.js replaces an expired long-poll session without joining again.
 * @type {(channel: import("./phoenix.js").Channel) => unknown}
 */
const rejoinInNewSession = (channel) => channel.stateChangeRefs.push(channel.socket.onOpen(() => rejoin(channel)));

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

const maxQueued = 5000; // messages of one channel
const maxQueuedSize = 16 * 2 ** 20; // their bytes, or characters of JSON
const maxInFlight = 32; // messages; long-poll combines them in a request of at most 1 MiB
const maxInFlightSize = 64 * 2 ** 10;
const maxKey = 128; // bytes
const maxBinaryEvent = 255; // bytes; a binary frame has one byte for the length
const maxDepth = 512; // levels of a JSON payload
const temporary = ["unavailable", "overloaded", "timeout", "earlier push failed", "unmatched topic", "token expired"];

/** @type {WeakMap<import("./phoenix.js").Channel, Outbox>} */
const outboxes = new WeakMap();

/** SendError is the reason why send gave up. */
export class SendError extends Error {
  /**
   * @param {string} event
   * @param {string} reason
   * @param {import("./phoenix.js").Reply} [reply]
   */
  constructor(event, reason, reply) {
    super(`send "${event}": ${reason}`);
    this.name = "SendError";
    this.reason = reason;
    this.status = reply?.status;
    this.response = reply?.response;
  }
}

/**
 * send pushes an event until it has a reply that is not a temporary error. The messages of a
 * channel keep their order.
 * @param {import("./phoenix.js").Channel} channel
 * @param {string} event
 * @param {unknown} payload
 * @param {import("./index.js").SendOptions} options
 * @returns {Promise<unknown>} the response of the reply
 */
export function send(channel, event, payload, { key = randomKey(), signal } = {}) {
  return new Promise((resolve, reject) => {
    if (typeof event !== "string" || event === "" || event.startsWith("phx_")) throw new TypeError('send: the event must be a name that does not begin with "phx_"');
    if (typeof key !== "string" || key === "" || utf8(key).length > maxKey) throw new TypeError(`send "${event}": the key must be a string of 1 to ${maxKey} bytes`);
    if (signal?.aborted) throw signal.reason;
    if (ended(channel)) throw new SendError(event, "channel closed");
    const copy = snapshot(payload ?? {});
    for (const [name, value] of Object.entries({ event, key, payload: copy.payload })) checkJSON(value, `send "${event}": the ${name}`);
    if (copy.payload instanceof ArrayBuffer && utf8(event).length > maxBinaryEvent) throw new TypeError(`send "${event}": the event must have at most ${maxBinaryEvent} bytes`);
    const outbox = outboxes.get(channel) ?? new Outbox(channel);
    outboxes.set(channel, outbox);
    outbox.add({ event, key, ...copy, signal, resolve, reject, refs: [], tooLarge: 0 });
  });
}

/** @type {(text: string) => Uint8Array} */
const utf8 = (text) => new TextEncoder().encode(text);

/** @returns {string} */
function randomKey() {
  const words = globalThis.crypto?.getRandomValues(new Uint32Array(4)) ?? [0, 0, 0, 0].map(() => Math.floor(Math.random() * 2 ** 32));
  return Array.from(words, (word) => word.toString(36).padStart(7, "0")).join("");
}

/**
 * snapshot copies a payload, because the caller may change it before a repetition.
 * @param {unknown} payload
 * @returns {{ payload: unknown, size: number }}
 */
function snapshot(payload) {
  if (payload instanceof ArrayBuffer) return { payload: payload.slice(0), size: payload.byteLength };
  if (ArrayBuffer.isView(payload)) return { payload: new Uint8Array(payload.buffer, payload.byteOffset, payload.byteLength).slice().buffer, size: payload.byteLength };
  const text = JSON.stringify(payload);
  return { payload: JSON.parse(text), size: text.length };
}

/**
 * checkJSON throws if an edge would close the connection instead of replying. Each repetition of
 * such a message would do that again, and no channel of the socket could continue.
 * @param {unknown} value
 * @param {string} name of the value in the error
 * @param {number} level
 * @returns {void}
 */
function checkJSON(value, name, level = 1) {
  // With the flag u, a whole pair is one character, and does not match.
  if (typeof value === "string" && /[\ud800-\udfff]/u.test(value)) throw new TypeError(`${name} has half a surrogate pair; cut text only between characters`);
  if (typeof value !== "object" || value === null) return;
  if (level > maxDepth) throw new TypeError(`${name} has more than ${maxDepth} levels`);
  for (const [field, item] of Object.entries(value)) {
    checkJSON(field, name);
    checkJSON(item, name, level + 1);
  }
}

/**
 * @typedef {object} Outgoing
 * @property {string} event
 * @property {string} key
 * @property {unknown} payload
 * @property {number} size
 * @property {AbortSignal | undefined} signal
 * @property {(response: unknown) => void} resolve
 * @property {(error: unknown) => void} reject
 * @property {string[]} refs the numbers in the refs of its attempts
 * @property {number} tooLarge how often it was the likely reason for the end of a connection
 * @property {() => void} [abort]
 */

/**
 * Outbox has the messages of a channel that have no final reply. It sends them in rounds. A round
 * begins with the oldest message, and the edge refuses the rest of it after a temporary error.
 * It writes only to a joined channel: a copy in a buffer of phoenix.js could overtake a later round.
 */
class Outbox {
  /** @param {import("./phoenix.js").Channel} channel */
  constructor(channel) {
    const { socket } = channel;
    this.channel = channel;
    this.queue = /** @type {Set<Outgoing>} */ (new Set());
    this.size = 0;
    this.attempts = /** @type {Map<string, Outgoing>} */ (new Map()); // of all rounds, by the number in the ref
    this.round = /** @type {Set<Outgoing>} */ (new Set()); // the beginning of the queue
    this.joinRef = channel.joinRef(); // of the round
    this.failures = 0; // since the last final reply
    this.paused = false;
    this.timer = /** @type {ReturnType<typeof setTimeout> | undefined} */ (undefined); // ends the pause or the round

    channel.joinPush.receive("ok", () => this.flush());
    channel.on("phx_reply", (reply, ref) => this.replied(reply, String(ref).split(";")[0]));
    channel.onClose(() => this.queue.forEach((message) => this.fail(message, new SendError(message.event, "channel closed"))));
    channel.stateChangeRefs.push(socket.onClose((event) => event?.code === 1009 && this.refusedSize()), socket.onError((status) => status === 413 && this.refusedSize()));
    rejoinInNewSession(channel);
  }

  /** @type {(message: Outgoing) => void} */
  add(message) {
    if (this.queue.size >= maxQueued || (this.queue.size > 0 && this.size + message.size > maxQueuedSize)) throw new SendError(message.event, "queue full");
    message.abort = () => this.fail(message, message.signal?.reason);
    message.signal?.addEventListener("abort", message.abort);
    this.queue.add(message);
    this.size += message.size;
    this.flush();
  }

  /** @type {(message: Outgoing) => void} */
  remove(message) {
    if (message.abort) message.signal?.removeEventListener("abort", message.abort);
    for (const ref of message.refs) this.attempts.delete(ref);
    this.round.delete(message);
    this.queue.delete(message);
    this.size -= message.size;
    if (this.queue.size === 0) this.restart();
  }

  /** @type {(message: Outgoing, error: unknown) => void} */
  fail(message, error) {
    this.remove(message);
    message.reject(error);
    Promise.resolve().then(() => this.flush()); // the same signal may abort further messages
  }

  /** @returns {void} */
  restart() {
    clearTimeout(this.timer);
    this.round.clear();
    this.paused = false;
  }

  /** @type {(milliseconds: number, paused: boolean) => void} begins the next round after a time */
  restartAfter(milliseconds, paused) {
    clearTimeout(this.timer);
    this.paused = paused;
    this.timer = setTimeout(() => {
      this.failures++;
      this.restart();
      this.flush();
    }, milliseconds);
  }

  /** @returns {void} */
  flush() {
    const { channel, round } = this;
    if (!channel.canPush()) return;
    if (this.joinRef !== channel.joinRef()) this.restart();
    this.joinRef = channel.joinRef();
    let size = 0;
    for (const message of this.queue) {
      size += message.size;
      if (round.has(message)) continue;
      // After a failure, one message finds out whether the next attempt succeeds.
      if (this.paused || (round.size > 0 && (this.failures > 0 || round.size >= maxInFlight || size > maxInFlightSize))) return;
      this.transmit(message);
    }
  }

  /** @type {(message: Outgoing) => void} */
  transmit(message) {
    const { channel, round } = this;
    const { socket } = channel;
    const { payload } = message;
    const [topic, event, key] = [channel.topic, message.event, message.key].map((text) => (payload instanceof ArrayBuffer ? binaryText(socket, text) : text));
    const number = socket.makeRef();
    const ref = `${number}${round.size > 0 ? ";next" : ""};key=${key}`;
    if (round.size === 0) this.restartAfter(channel.timeout, false);
    round.add(message);
    message.refs.push(number);
    this.attempts.set(number, message);
    try {
      socket.push({ topic, event, payload, ref, join_ref: this.joinRef }, channel);
    } catch (error) {
      this.fail(message, error); // it cannot be encoded
    }
  }

  /** @type {(reply: import("./phoenix.js").Reply, number: string) => void} */
  replied(reply, number) {
    const message = this.attempts.get(number);
    if (!message) return;
    const reason = reply.response?.reason;
    if (reply.status === "error" && temporary.includes(String(reason))) {
      if (this.paused || !this.round.has(message) || message.refs.at(-1) !== number) return; // of an earlier round
      this.restartAfter(Math.min(100 * 2 ** this.failures, 5000) * (0.5 + Math.random() / 2), true);
      return;
    }
    this.failures = 0;
    this.remove(message);
    if (reply.status === "ok") message.resolve(reply.response);
    else message.reject(new SendError(message.event, typeof reason === "string" ? reason : reply.status, reply));
    if (this.round.size > 0 && !this.paused) this.restartAfter(this.channel.timeout, false);
    this.flush();
  }

  /**
   * refusedSize follows the end of a connection that carried too large a message. The edge does not
   * name it, so the largest one of the socket is given up when that happens for the second time.
   * @returns {void}
   */
  refusedSize() {
    const sent = this.channel.socket.channels.flatMap((channel) => [...(outboxes.get(channel)?.round ?? [])]);
    const [largest] = sent.sort((a, b) => b.size - a.size);
    if (this.round.has(largest) && ++largest.tooLarge === 2) this.fail(largest, new SendError(largest.event, "message too large"));
  }
}

/**
 * binaryText returns the string that becomes the UTF-8 of text in a binary frame. Older versions of
 * phoenix.js write one byte for each character.
 * @param {import("./phoenix.js").Socket} socket
 * @param {string} text
 * @returns {string}
 */
function binaryText(socket, text) {
  /** @type {(ref: string) => number} */
  const size = (ref) => socket.defaultEncoder({ join_ref: "", ref, topic: "", event: "", payload: new ArrayBuffer(0) }, (frame) => frame.byteLength);
  return utf8(text).length > text.length && size("\u00e9") === size("e") ? String.fromCharCode(...utf8(text)) : text;
}

// Another token can help after these errors. The last one is the default reason of handlers.
const tokenReasons = [
  "token expired", "token invalid", "token required", "not allowed by token", "not allowed for this user", "unauthorized",
];
const kicked = [1001, 3410]; // close codes after a backend disconnected the client; the latter over long-poll

/**
 * authenticate keeps the token of a socket valid, while it is connected and for each reconnect.
 * @param {import("./phoenix.js").Socket} socket
 * @param {() => string | Promise<string>} getToken
 * @param {import("./index.js").AuthenticateOptions} options
 * @returns {import("./index.js").Authentication}
 */
export function authenticate(socket, getToken, { param, onError = console.error } = {}) {
  if (socket.conn) throw new Error("authenticate: the socket is connected already; call authenticate before connect");
  const { connect, disconnect, params } = socket;
  const token = new Token(getToken, socket.timeout, onError);
  const channels = new ChannelTokens(socket, token);
  let accepted = false; // the latest attempt opened the socket; browsers do not reveal why one failed
  let attempts = 0;
  /** @type {unknown} */
  let opened;

  const current = () => (channels.inherited = token.text);
  if (!param && "authToken" in socket) {
    // The first versions of 1.8 expect a string, later ones a function.
    socket.authToken = Object.assign(() => current(), { toString: current });
  } else {
    socket.params = () => ({ ...params(), [param ?? "token"]: current() });
  }
  socket.onOpen(() => {
    const { conn } = socket;
    // Before 1.8.2, phoenix.js replaces a long-poll session that has ended, with the old token.
    if (conn === opened) setTimeout(() => socket.conn === conn && socket.isConnected() && conn?.close(kicked[1], "session gone"));
    [accepted, opened] = [true, conn];
  });
  socket.onClose((event) => (accepted &&= !kicked.includes(event?.code ?? 0)));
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
    accepted = false;
    token.forget(); // the next connect may be that of another user
    disconnect.apply(socket, args);
  };
  return { refresh: () => channels.refresh() };
}

/** ChannelTokens gives the latest token to the channels of a socket that have no token of their own. */
class ChannelTokens {
  /**
   * @param {import("./phoenix.js").Socket} socket
   * @param {Token} token
   */
  constructor(socket, token) {
    this.socket = socket;
    this.token = token;
    this.inherited = ""; // the token of the connection, which a join without a token uses
    this.requested = -Infinity; // when a channel last caused a request
    /** @type {WeakMap<import("./phoenix.js").Channel, { tries: number, notBefore: number, inherits?: boolean }>} */
    this.failures = new WeakMap();

    const { channel } = socket;
    socket.channels.forEach((existing) => this.follow(existing));
    socket.channel = (...args) => this.follow(channel.apply(socket, args));
    socket.onMessage((message) => this.handle(message));
  }

  /** @type {(channel: import("./phoenix.js").Channel) => import("./phoenix.js").Channel} */
  follow(channel) {
    addParams(channel, () => {
      const { text } = this.token;
      const inherits = text === "" || text === this.inherited || this.failures.get(channel)?.inherits;
      return inherits || hasToken(channel.params()) ? {} : { token: text };
    });
    channel.joinPush.receive("ok", () => this.failures.get(channel)?.inherits || this.failures.delete(channel));
    return channel;
  }

  /** @type {(message: import("./phoenix.js").Message) => Promise<void>} */
  async handle({ topic, event, payload, ref }) {
    const error = event === "phx_error" ? payload : event === "phx_reply" && payload.status === "error" ? payload.response : null;
    if (!error && event !== "skein:token_expired") return;
    const channel = this.socket.channels.find((c) => c.topic === topic);
    if (!channel || hasToken(channel.params())) return;
    if (error) {
      const reason = String(error.reason);
      const rejected = ref === channel.joinRef() && (tokenReasons.includes(reason) || reason.startsWith("private channel:"));
      if (!(rejected || reason === "token expired") || !this.due(channel, reason)) return;
    }
    if (Date.now() - this.requested >= 1000 || this.token.renewal || this.token.expired()) { // otherwise another channel has just requested it
      if (!(await this.token.renew())) return;
      this.requested = Date.now();
    }
    if (channel.isJoined()) this.push(channel);
  }

  /**
   * due reports whether an error may cause a request. A channel that keeps failing waits 2 to 30 s.
   * @type {(channel: import("./phoenix.js").Channel, reason: string) => boolean}
   */
  due(channel, reason) {
    const now = Date.now();
    const { tries, notBefore } = this.failures.get(channel) ?? { tries: 0, notBefore: 0 };
    const count = now - notBefore > 60_000 ? 1 : tries + 1;
    const inherits = reason === "token invalid"; // perhaps only the connect handler can verify it
    this.failures.set(channel, now < notBefore ? { tries, notBefore, inherits } : { tries: count, notBefore: now + Math.min(1000 * 2 ** count, 30_000), inherits });
    return now >= notBefore;
  }

  /** @type {(channel: import("./phoenix.js").Channel) => Promise<void>} waits for a reply, or until the token has ended the channel */
  async push(channel) {
    const push = channel.push("skein:token", { token: this.token.text });
    let binding = 0;
    await new Promise((resolve) => {
      binding = channel.onError(resolve);
      for (const status of ["ok", "error", "timeout"]) push.receive(status, resolve);
    });
    channel.off("phx_error", binding);
  }

  /** @returns {Promise<boolean>} */
  async refresh() {
    await this.token.renewal; // it may have begun before the change that the caller knows of
    if (!(await this.token.renew())) return false;
    const channels = this.socket.isConnected() ? this.socket.channels.filter((channel) => !hasToken(channel.params())) : [];
    for (const channel of channels.filter((c) => c.isErrored())) {
      channel.rejoinTimer.reset();
      channel.rejoin();
    }
    await Promise.all(channels.filter((c) => c.isJoined()).map((channel) => this.push(channel)));
    return true;
  }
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
