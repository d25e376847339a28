import { Loader } from "./loader.js";

/** @import { StreamEvent } from "../index.js" */

/** StreamTopic follows the position of one topic of a stream, and lets the application load its state. */
export class StreamTopic {
  /**
   * @param {string} name
   * @param {{ onLoad?: (topic: string) => unknown, onGap?: (event: StreamEvent) => unknown, onError: (error: unknown) => void }} callbacks
   */
  constructor(name, { onLoad, onGap, onError }) {
    this.name = name;
    this.key = topicKey(name);
    this.position = ""; // its entry in an id; empty for none
    this.beforeGap = ""; // while a loader has not succeeded
    this.started = false; // until there are messages that can be missed
    this.rejection = 0; // the status, while the stream continues without the topic
    this.ended = false;
    this.onLoad = new Loader(this, () => onLoad?.(name), onError);
    this.onGap = new Loader(this, () => onGap?.({ topic: name, event: "skein:gap", payload: {} }), onError);
  }

  /** @returns {string} the entry up to which the application has everything, and which it may store */
  get loaded() {
    return !this.started || this.onGap.unfinished || this.onLoad.unfinished ? this.beforeGap : this.position;
  }

  /** @type {(entries: Map<string, string>) => void} */
  advance(entries) {
    this.beforeGap = this.loaded;
    this.position = entries.get(this.key) ?? "";
  }

  /** @returns {void} */
  gap() {
    this.started = true;
    this.onGap.start();
    if (!this.ended) this.onLoad.start();
  }

  /** @returns {void} */
  joined() {
    if (!this.started) this.onLoad.start();
    this.started = true;
  }

  /** @returns {void} */
  close() {
    this.ended = true;
    this.onGap.stop();
    this.onLoad.stop();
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
