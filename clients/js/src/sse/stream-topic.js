import { Reader } from "../channel/reader.js";

/** @import { StreamEvent } from "../../index.js" */

/** StreamTopic follows the position of one topic of a stream, and lets the application load its state. */
export class StreamTopic {
  /**
   * @param {string} name
   * @param {{ onLoad?: (topic: string) => unknown, onGap?: (event: StreamEvent) => unknown, onError: (error: unknown) => void }} callbacks
   * @param {() => boolean} foreign a load would carry the credentials of another user
   */
  constructor(name, { onLoad, onGap, onError }, foreign) {
    this.name = name;
    this.key = topicKey(name);
    this.position = ""; // its entry in an id; empty for none
    this.rejection = 0; // the status, while the stream continues without the topic
    const app = { onLoad: onLoad && (() => onLoad(name)), onGap: onGap && (() => onGap({ topic: name, event: "skein:gap", payload: {} })) };
    this.reader = new Reader(name, app, { report: onError, foreign });
  }

  /** @type {(entries: Map<string, string>) => void} */
  continueAt(entries) {
    this.position = entries.get(this.key) ?? "";
    this.reader.continueAt(this.position);
    this.reader.placed = true;
  }

  /** @type {(entries: Map<string, string> | null, event?: string) => void} follows each block of the stream; event is set if it is one of this topic */
  advance(entries, event) {
    const { reader } = this;
    if (entries) this.position = entries.get(this.key) ?? "";
    reader.started ||= event === "skein:gap";
    if (event === "skein:gap" || (event === "skein:joined" && !reader.placed)) reader.place(null, this.position);
    else reader.receive({ position: this.position });
  }

  /** @returns {void} drops the position of the previous user */
  forget() {
    this.position = "";
    this.reader.forget();
  }
}

/** @type {(id: string) => Map<string, string>} returns the entries of an id that have a position, by their keys */
export function entriesOf(id) {
  return new Map(id.split(",").filter((entry) => entry.split(":").length === 3).map((entry) => [entry.split(":")[0], entry]));
}

/** @type {(topic: string) => string} returns the CRC-32 by which an id names a topic */
function topicKey(topic) {
  let sum = -1;
  for (const byte of new TextEncoder().encode(topic)) {
    sum ^= byte;
    for (let bit = 0; bit < 8; bit++) sum = (sum >>> 1) ^ (sum & 1 ? 0xedb88320 : 0);
  }
  return (~sum >>> 0).toString(36);
}
