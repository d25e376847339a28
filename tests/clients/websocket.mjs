// The frames of WebSockets (RFC 6455), as far as a proxy has to know them.

import { createHash } from "node:crypto";

export const opcodes = { continuation: 0, text: 1, close: 8 };

/** reader returns a function for the bytes of one direction. It calls receive for each message, with all its fragments. */
export function reader(receive) {
  let buffer = Buffer.alloc(0);
  let fragments = [];
  return (data) => {
    buffer = Buffer.concat([buffer, data]);
    for (let frame; (frame = parse(buffer)); ) {
      buffer = buffer.subarray(frame.raw.length);
      if (frame.opcode >= opcodes.close) {
        receive(frame);
        continue;
      }
      fragments.push(frame);
      if (!frame.last) continue;
      const join = (field) => Buffer.concat(fragments.map((fragment) => fragment[field]));
      const message = { opcode: fragments[0].opcode, raw: join("raw"), data: join("data") };
      fragments = [];
      receive(message);
    }
  };
}

function parse(buffer) {
  if (buffer.length < 2) return null;
  const [short, masked] = [buffer[1] & 127, buffer[1] > 127];
  const start = 2 + ({ 126: 2, 127: 8 }[short] ?? 0) + (masked ? 4 : 0);
  if (buffer.length < start) return null;
  const length = short === 126 ? buffer.readUInt16BE(2) : short === 127 ? Number(buffer.readBigUInt64BE(2)) : short;
  if (buffer.length < start + length) return null;
  const raw = buffer.subarray(0, start + length);
  const data = masked ? raw.subarray(start).map((byte, i) => byte ^ raw[start - 4 + (i & 3)]) : raw.subarray(start);
  return { last: buffer[0] > 127, opcode: buffer[0] & 15, raw, data };
}

/** encode returns a frame of a server, with less than 64 KiB. */
export function encode(opcode, data) {
  const length = data.length < 126 ? [data.length] : [126, data.length >> 8, data.length & 255];
  return Buffer.concat([Buffer.from([128 | opcode, ...length]), data]);
}

export const closeFrame = (code, reason) => encode(opcodes.close, Buffer.concat([Buffer.from([code >> 8, code & 255]), Buffer.from(reason)]));

/** acceptance returns the response that accepts a handshake. */
export function acceptance({ headers }) {
  const accept = createHash("sha1").update(`${headers["sec-websocket-key"]}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`).digest("base64");
  const protocol = headers["sec-websocket-protocol"] ? "Sec-WebSocket-Protocol: phoenix\r\n" : "";
  return `HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: ${accept}\r\n${protocol}\r\n`;
}
