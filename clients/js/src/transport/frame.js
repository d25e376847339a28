// The frames of version 2 of the Phoenix protocol.

import { bytesOf, textOf } from "../base/utf8.js";

/** @import { Frame } from "../connection/wire.js" */

// The first byte of a binary frame from the edge selects its fields: a push, a reply or a broadcast.
const binaryFields = [["join_ref", "topic", "event"], ["join_ref", "ref", "topic", "status"], ["topic", "event"]];

/** @type {(frame: Frame) => string | ArrayBuffer} */
export function encodeFrame({ join_ref, ref, topic, event, payload }) {
  if (!(payload instanceof ArrayBuffer)) return JSON.stringify([join_ref, ref, topic, event, payload]);
  const fields = [join_ref, ref, topic, event].map((field) => Array.from(bytesOf(field ?? "")));
  if (fields.some(({ length }) => length > 255)) {
    throw new TypeError(`send "${event}": the topic of a binary message must have at most 255 bytes`);
  }
  const header = [0, ...fields.map(({ length }) => length), ...fields.flat()];
  const bytes = new Uint8Array(header.length + payload.byteLength);
  bytes.set(header);
  bytes.set(new Uint8Array(payload), header.length);
  return bytes.buffer;
}

/** @type {(data: string | ArrayBuffer) => Frame} */
export function decodeFrame(data) {
  if (typeof data === "string") {
    const [join_ref, ref, topic, event, payload] = JSON.parse(data);
    return { join_ref, ref, topic, event, payload };
  }
  const bytes = new Uint8Array(data);
  const names = binaryFields[bytes[0]];
  /** @type {Record<string, string>} */
  const fields = {};
  let start = 1 + names.length;
  for (const [i, name] of names.entries()) {
    const end = start + bytes[1 + i];
    fields[name] = textOf(bytes.subarray(start, end));
    start = end;
  }
  const { join_ref = null, ref = null, topic, event = "phx_reply", status } = fields;
  const body = data.slice(start);
  return { join_ref, ref, topic, event, payload: status === undefined ? body : { status, response: body } };
}
