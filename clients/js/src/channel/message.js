// The checks of a message that the application sends, and the record that the outbox keeps of it.

import { utf8 } from "../base/utf8.js";

/** @import { RetryError } from "../../index.js" */
/** @import { Reply } from "../../phoenix.js" */
/** @import { Login } from "../login/logins.js" */

/**
 * @typedef {object} Content is what the application sends
 * @property {string} event
 * @property {string} key is the same in all attempts, so that the backend can recognize a duplicate
 * @property {unknown} payload
 * @property {number} size is the payload's size in bytes, or in characters of JSON
 *
 * @typedef {object} Delivery is what the outbox knows about the sending of a message
 * @property {Login} login is the login under which it was written
 * @property {Outcome} reply settles with the final reply, or with the reason why the client gave up
 * @property {Outcome} stored resolves when the store has the message, or the message needs no store any more
 * @property {string[]} refs has the first part of each attempt's ref, such as "7" for the ref "7;key=abc"
 * @property {number} suspicion grows whenever the message seems to have ended a connection by being too large
 * @property {number} failures counts its failed attempts, so that the application hears of one that keeps failing
 * @property {import("./screen.js").Screen} [sender] stands for the call of join whose handle has sent it, and receives
 *   its errors
 * @property {boolean} [announced] is true once the application knows of it, as through onRestore
 * @property {() => void} [unlisten] removes its listener from the application's AbortSignal
 *
 * @typedef {Content & Delivery} Outgoing
 * @typedef {{ promise: Promise<any>, resolve(value: unknown): void, reject(error: unknown): void }} Outcome
 */

const maxKey = 128; // bytes
const maxBinaryEvent = 255; // bytes; a binary frame has one byte for the length
const maxDepth = 512; // levels of a JSON payload

/** SendError is the reason why send gave up. */
export class SendError extends Error {
  /**
   * @param {string | null} event null if the current user must not see it
   * @param {string} reason
   * @param {Reply} [reply]
   */
  constructor(event, reason, reply) {
    super(event === null ? `a stored message was not sent: ${reason}` : `send "${event}": ${reason}`);
    this.name = "SendError";
    this.reason = reason;
    this.status = reply?.status;
    this.response = reply?.response;
  }
}

/**
 * retryError returns the report of a message that keeps failing, with which the application can cancel it.
 * @type {(topic: string, message: Content, reason: string, cancel: () => void) => RetryError}
 */
export function retryError(topic, { event, key, payload }, reason, cancel) {
  const problem = `send "${event}" in "${topic}" keeps failing: ${reason}`;
  const error = new Error(`${problem}; the client keeps trying, and later messages wait`);
  /** @type {"RetryError"} */
  const name = "RetryError";
  return Object.assign(error, { name, reason, topic, event, payload, key, cancel });
}

/**
 * checkedMessage returns the content of a message with a copy of the payload, because the caller may change the
 * original before the message is sent again. It throws a TypeError for a message that no edge accepts.
 * @param {string} event
 * @param {string} key
 * @param {unknown} payload
 * @returns {Content}
 */
export function checkedMessage(event, key, payload) {
  if (typeof event !== "string" || event === "" || event.startsWith("phx_")) {
    throw new TypeError('send: the event must be a name that does not begin with "phx_"');
  }

  const copy = snapshot(payload);
  for (const [name, value] of Object.entries({ event, key, payload: copy.payload })) {
    checkJSON(value, `send "${event}": the ${name}`);
  }
  if (typeof key !== "string" || key === "" || utf8(key).length > maxKey) {
    throw new TypeError(`send "${event}": the key must be a string of 1 to ${maxKey} bytes`);
  }
  if (copy.payload instanceof ArrayBuffer && utf8(event).length > maxBinaryEvent) {
    throw new TypeError(`send "${event}": the event must have at most ${maxBinaryEvent} bytes`);
  }
  return { event, key, ...copy };
}

/**
 * outgoing returns the record of a new message, which a login has written.
 * @type {(content: Content, login: Login) => Outgoing}
 */
export function outgoing(content, login) {
  const [reply, stored] = [outcome(), outcome()];

  // The store settles the promise stored when it has written the message. If the message ends before that, stored ends
  // in the same way.
  reply.promise.then(() => stored.resolve(undefined), stored.reject);

  return { ...content, login, reply, stored, refs: [], suspicion: 0, failures: 0 };
}

/**
 * outcome returns a promise with the functions that settle it.
 * @returns {Outcome}
 */
function outcome() {
  const settlers = { resolve() {}, reject() {} };
  const promise = new Promise((resolve, reject) => Object.assign(settlers, { resolve, reject }));
  promise.catch(() => {}); // the application need not wait for it
  return { promise, ...settlers };
}

/**
 * snapshot returns a copy of a payload, and its size.
 * @type {(payload: unknown) => { payload: unknown, size: number }}
 */
function snapshot(payload) {
  if (payload instanceof ArrayBuffer) return { payload: payload.slice(0), size: payload.byteLength };
  if (ArrayBuffer.isView(payload)) {
    const bytes = new Uint8Array(payload.buffer, payload.byteOffset, payload.byteLength);
    return { payload: bytes.slice().buffer, size: payload.byteLength };
  }
  const text = JSON.stringify(payload);
  return { payload: JSON.parse(text), size: text.length };
}

/**
 * checkJSON throws if an edge would close the connection instead of replying. Each repetition of
 * such a message would do that again, and no channel of the socket could continue.
 * @param {unknown} value
 * @param {string} name names the value in the error
 * @param {number} level is the depth of the value within the payload
 * @returns {void}
 */
export function checkJSON(value, name, level = 1) {
  // With the flag u, a complete surrogate pair counts as one character, so only half a pair matches.
  if (typeof value === "string" && /[\ud800-\udfff]/u.test(value)) {
    throw new TypeError(`${name} has half a surrogate pair; cut text only between characters`);
  }
  if (typeof value !== "object" || value === null) return;

  if (level > maxDepth) throw new TypeError(`${name} has more than ${maxDepth} levels`);
  for (const [field, item] of Object.entries(value)) {
    checkJSON(field, name);
    checkJSON(item, name, level + 1);
  }
}
