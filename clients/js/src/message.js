// What send accepts, and how it is written.

/** @import { Reply, Socket } from "../phoenix.js" */

/**
 * @typedef {object} Content
 * @property {string} event
 * @property {string} key
 * @property {unknown} payload
 * @property {number} size in bytes, or characters of JSON
 */

const maxKey = 128; // bytes
const maxBinaryEvent = 255; // bytes; a binary frame has one byte for the length
const maxDepth = 512; // levels of a JSON payload

/** SendError is the reason why send gave up. */
export class SendError extends Error {
  /**
   * @param {string} event
   * @param {string} reason
   * @param {Reply} [reply]
   */
  constructor(event, reason, reply) {
    super(`send "${event}": ${reason}`);
    this.name = "SendError";
    this.reason = reason;
    this.status = reply?.status;
    this.response = reply?.response;
  }
}

/** @returns {string} */
export function randomKey() {
  const words = globalThis.crypto?.getRandomValues(new Uint32Array(4)) ?? [0, 0, 0, 0].map(() => Math.floor(Math.random() * 2 ** 32));
  return Array.from(words, (word) => word.toString(36).padStart(7, "0")).join("");
}

/**
 * checkedMessage copies a payload, because the caller may change it before a repetition. It throws
 * a TypeError for a message that no edge accepts.
 * @param {string} event
 * @param {string} key
 * @param {unknown} payload
 * @returns {Content}
 */
export function checkedMessage(event, key, payload) {
  if (typeof event !== "string" || event === "" || event.startsWith("phx_")) throw new TypeError('send: the event must be a name that does not begin with "phx_"');
  const copy = snapshot(payload);
  for (const [name, value] of Object.entries({ event, key, payload: copy.payload })) checkJSON(value, `send "${event}": the ${name}`);
  if (typeof key !== "string" || key === "" || utf8(key).length > maxKey) throw new TypeError(`send "${event}": the key must be a string of 1 to ${maxKey} bytes`);
  if (copy.payload instanceof ArrayBuffer && utf8(event).length > maxBinaryEvent) throw new TypeError(`send "${event}": the event must have at most ${maxBinaryEvent} bytes`);
  return { event, key, ...copy };
}

/**
 * wireText returns the string that becomes the UTF-8 of text in the frame of a payload. In binary
 * frames, older versions of phoenix.js write one byte for each character.
 * @param {Socket} socket
 * @param {unknown} payload
 * @param {string} text
 * @returns {string}
 */
export function wireText(socket, payload, text) {
  /** @type {(ref: string) => number} */
  const size = (ref) => socket.defaultEncoder({ join_ref: "", ref, topic: "", event: "", payload: new ArrayBuffer(0) }, (frame) => frame.byteLength);
  return payload instanceof ArrayBuffer && utf8(text) !== text && size("\u00e9") === size("e") ? utf8(text) : text;
}

/**
 * utf8 returns one character for each byte. Older versions of React Native have no TextEncoder.
 * @type {(text: string) => string}
 */
const utf8 = (text) => encodeURIComponent(text).replace(/%(..)/g, (_, hex) => String.fromCharCode(parseInt(hex, 16)));

/** @type {(payload: unknown) => { payload: unknown, size: number }} */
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
