import { patience, reportIfSlow, within } from "../base/callback.js";
import { now } from "../base/clock.js";

/** @import { Store } from "../../index.js" */

const slowListing = 100; // milliseconds from which a connection has only one listing
const rest = 100; // the pause after a slow listing, as a multiple of its time
const lullLength = 1000; // milliseconds without a join before a listing that may be slow
const longestLull = 5; // such periods
const longestHold = 500; // milliseconds for which messages wait for a listing, to follow those that it finds

/** @type {(store: Store) => (() => Iterable<unknown> | Promise<Iterable<unknown>>) | undefined} */
export function listerOf(store) {
  const { getAllKeys, keys, key } = Object(store);
  const byPosition = () => Array.from({ length: Object(store).length }, (_, i) => key.call(store, i));
  const method = [getAllKeys, keys].find((method) => typeof method === "function");
  return method?.bind(store) ?? (typeof key === "function" ? byPosition : undefined);
}

/**
 * Listing finds the messages that the index lacks, by listing all keys of a store. That can take seconds, because the
 * store may hold the app's cache too, and many stores serve no other call meanwhile. So the channels of a connection
 * share it, and it lets joins go first unless a message waits.
 */
export class Listing {
  /**
   * @param {import("../connection/connection.js").Connection} connection
   * @param {Store} store
   * @param {(error: unknown) => void} report
   */
  constructor(connection, store, report) {
    this.connection = connection;
    this.store = store;
    this.report = report;
    this.keys = /** @type {string[]} */ ([]); // of the latest listing, until a channel takes them
    this.reads = /** @type {Set<Promise<unknown>>} */ (new Set()); // of channels
    this.joins = 0; // the reads so far
    this.readTime = 0; // of these; a store in memory needs none
    this.isFast = typeof Object(store).length === "number"; // as in localStorage; otherwise a listing shows it
    this.slow = { opens: -1, until: 0 }; // the next listing needs another connection, and this time
    this.began = /** @type {number | null} */ (null); // while the store is listing
    this.ended = /** @type {Promise<void> | null} */ (null); // of the listing that is planned or running
    this.overdue = Promise.resolve(); // resolves when that one has ended, or messages have waited enough
    this.hurry = /** @type {(() => void) | null} */ (null); // ends the wait for a lull
    this.sample = ""; // the key of the latest message
    this.listsKeys = /** @type {boolean | undefined} */ (undefined); // whether a listing has had such a key
  }

  /** @type {(read: Promise<unknown>) => void} lets a read end before the next listing begins */
  follow(read) {
    const began = now();
    this.joins++;
    this.reads.add(read);
    void read.finally(() => {
      this.reads.delete(read);
      this.readTime += now() - began;
    });
  }

  /** @type {(key: string) => void} A wrapper can change the keys, and still list those of the store below it. */
  expect(key) {
    this.sample = key;
    if (this.listsKeys === undefined) void this.update();
    this.hurry?.();
  }

  /** @returns {Promise<void>} resolves when keys is up to date */
  async update() {
    const { connection, slow } = this;
    const isDue = this.ended ? this.began !== null && now() - this.began >= patience : now() >= slow.until;
    if (isDue && slow.opens !== connection.opens && listerOf(this.store)) {
      [slow.opens, this.began] = [connection.opens, null];
      const wanted = this.lull();
      /** @type {Promise<void>} */
      const ended = wanted.then((yes) => (yes ? this.list() : undefined)).catch(this.report).then(() => {
        if (this.ended !== ended) return;
        const time = now() - (this.began ?? now());
        if (this.began !== null) this.isFast = time < slowListing;
        [slow.opens, slow.until] = time < slowListing ? [-1, 0] : [connection.opens, now() + rest * time];
        [this.began, this.ended] = [null, null];
      });
      this.ended = ended;
      this.overdue = wanted.then(() => within(longestHold, "", ended)).catch(() => {});
    }
    await this.ended;
  }

  /** @returns {Promise<boolean>} waits until joins have stopped arriving, and is false if the client has closed */
  async lull() {
    const { connection } = this;
    if (this.isFast || this.readTime === 0) return true;
    for (let round = 0, joins = -1; round < longestLull && joins !== this.joins; round++) {
      joins = this.joins;
      const hurried = new Promise((resolve) => (this.hurry = () => resolve(true)));
      const isUrgent = await within(lullLength, "", hurried).catch(() => false);
      this.hurry = null;
      if (isUrgent) break;
      if (connection.channels.size === 0 && !connection.isOpen) return false;
    }
    return true;
  }

  /** @returns {Promise<void>} */
  async list() {
    while (this.reads.size > 0) await Promise.all(this.reads);
    const { report, sample, store } = this;
    this.began = now();
    if (sample) this.listsKeys ??= false;
    const all = await reportIfSlow(report, "listing the store's keys", Promise.resolve(listerOf(store)?.()));
    this.keys = Array.from(all ?? [], String).filter((key) => key.includes(":m:"));
    if (this.keys.includes(sample)) this.listsKeys = true;
  }

  /** @type {(isWanted: (key: string) => boolean) => string[]} */
  take(isWanted) {
    const taken = this.keys.filter(isWanted);
    this.keys = this.keys.filter((key) => !isWanted(key));
    return taken;
  }
}
