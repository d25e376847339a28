import { usualTimeLimit, reportIfSlow, within } from "../base/callback.js";
import { now } from "../base/clock.js";

/** @import { Store } from "../../index.js" */
/** @import { Connection } from "../connection/connection.js" */

const slowScan = 100; // milliseconds from which a scan counts as slow
const pauseFactor = 100; // the pause after a slow scan, as a multiple of its time
const quietPeriod = 1000; // milliseconds without a join before a scan that may be slow
const maxQuietWaits = 5; // the number of such periods after which a scan begins anyway
const longestSendDelay = 500; // milliseconds for which sending waits for a scan, which may find earlier messages

/**
 * listerOf returns a function that lists the keys of a store, if the store has a way to do so: getAllKeys as in
 * AsyncStorage, keys as in localForage, or key and length as in localStorage.
 * @type {(store: Store) => (() => Iterable<unknown> | Promise<Iterable<unknown>>) | undefined}
 */
export function listerOf(store) {
  const { getAllKeys, keys, key } = Object(store);
  const method = [getAllKeys, keys].find((each) => typeof each === "function");
  if (method) return method.bind(store);

  if (typeof key !== "function") return;
  return () => Array.from({ length: Object(store).length }, (_, i) => key.call(store, i));
}

/** @type {WeakMap<Connection, WeakMap<Store, KeyScan>>} */
const keyScans = new WeakMap();

/**
 * keyScanOf returns the scan that all channels of a connection share for a store.
 * @type {(connection: Connection, store: Store, report: (error: unknown) => void) => KeyScan}
 */
export function keyScanOf(connection, store, report) {
  const scans = keyScans.get(connection) ?? new WeakMap();
  keyScans.set(connection, scans);
  const scan = scans.get(store) ?? new KeyScan(connection, store, report);
  scans.set(store, scan);
  return scan;
}

/**
 * KeyScan finds the messages that the index lacks, by listing all keys of a store. That can take seconds, because the
 * store may hold the app's cache too, and many stores serve no other call meanwhile. So the channels of a connection
 * share it, and it lets joins go first unless a message waits.
 *
 *   idle      ended is null. update plans a scan if one is due.
 *   planned   ended is set, and began is null. The scan waits for joins to stop, and for the running reads.
 *   running   began is set. The store is listing its keys.
 *
 * A connection has at most one slow scan, and a long pause follows it. Fast scans can repeat at any time.
 */
export class KeyScan {
  /**
   * @param {Connection} connection
   * @param {Store} store
   * @param {(error: unknown) => void} report
   */
  constructor(connection, store, report) {
    this.connection = connection;
    this.store = store;
    this.report = report;

    /**
     * The keys of the latest scan, until a channel takes them.
     * @type {string[]}
     */
    this.keys = [];

    /**
     * The running reads of channels.
     * @type {Set<Promise<unknown>>}
     */
    this.reads = new Set();
    /** The number of reads so far. It stands for the number of joins, because each join begins with a read. */
    this.joins = 0;
    /** The time that these reads have taken. A store in memory needs none. */
    this.readTime = 0;
    /** Whether the store lists its keys quickly, as localStorage does. For other stores, a scan shows it. */
    this.isFast = typeof Object(store).length === "number";

    /**
     * The value of connection.opens at the latest scan, which limits each connection to one slow scan. A fast scan
     * resets it to -1, so that another one may follow.
     */
    this.opens = -1;
    /** When the pause after a slow scan ends. */
    this.notBefore = 0;
    /**
     * When the running scan began, or null.
     * @type {number | null}
     */
    this.began = null;
    /**
     * This promise resolves at the end of the scan that is planned or running. It is null if there is none.
     * @type {Promise<void> | null}
     */
    this.ended = null;
    /** This promise resolves when that scan has ended, or messages have waited long enough. */
    this.overdue = Promise.resolve();
    /**
     * This function begins the planned scan without waiting any longer for the joins to stop. It is null unless a scan
     * is in that wait.
     * @type {(() => void) | null}
     */
    this.hurry = null;

    /** The key of the latest message that this page has stored. */
    this.sample = "";
    /**
     * Whether a scan has listed such a key, which proves that scans find messages. It is undefined until one has tried.
     * @type {boolean | undefined}
     */
    this.listsKeys = undefined;
  }

  /**
   * follow notes a channel's read of the store. The next scan waits until that read has ended.
   * @type {(read: Promise<unknown>) => void}
   */
  follow(read) {
    const began = now();
    this.joins++;
    this.reads.add(read);
    void read.finally(() => {
      this.reads.delete(read);
      this.readTime += now() - began;
    });
  }

  /**
   * expect notes the key of a new message, to test whether scans find it. They may not: an application's wrapper around
   * a store can change the keys that it writes, and still list the keys of the store below it.
   * @type {(key: string) => void}
   */
  expect(key) {
    this.sample = key;
    if (this.listsKeys === undefined) void this.update();
    this.hurry?.();
  }

  /**
   * update scans if a scan is due, and resolves when keys is up to date.
   * @returns {Promise<void>}
   */
  async update() {
    // A scan that hangs must not prevent those of later connections.
    const isStuck = this.began !== null && now() - this.began >= usualTimeLimit;
    const isDue = this.ended ? isStuck : now() >= this.notBefore;
    if (isDue && this.opens !== this.connection.opens && listerOf(this.store)) this.plan();

    await this.ended;
  }

  /**
   * plan sets up the next scan. When that has ended, its duration decides how soon another one may follow.
   * @returns {void}
   */
  plan() {
    this.opens = this.connection.opens;
    this.began = null;

    const wanted = this.waitForQuiet();
    /** @type {Promise<void>} */
    const ended = wanted.then((isWanted) => (isWanted ? this.list() : undefined)).catch(this.report).then(() => {
      if (this.ended !== ended) return; // this scan was stuck, and another has replaced it

      const time = now() - (this.began ?? now());
      const isFast = time < slowScan;
      if (this.began !== null) this.isFast = isFast;
      this.opens = isFast ? -1 : this.connection.opens;
      this.notBefore = isFast ? 0 : now() + pauseFactor * time;

      this.began = null;
      this.ended = null;
    });
    this.ended = ended;
    this.overdue = wanted.then(() => within(longestSendDelay, "", ended)).catch(() => {});
  }

  /**
   * waitForQuiet waits for a period without a new join, unless the store is fast or hurry is called. It returns false
   * if the client has closed meanwhile, so that no scan is needed.
   * @returns {Promise<boolean>}
   */
  async waitForQuiet() {
    const { connection } = this;
    if (this.isFast || this.readTime === 0) return true;

    for (let round = 0, joins = -1; round < maxQuietWaits && joins !== this.joins; round++) {
      joins = this.joins;
      const hurried = new Promise((resolve) => (this.hurry = () => resolve(true)));
      const isUrgent = await within(quietPeriod, "", hurried).catch(() => false);
      this.hurry = null;

      if (isUrgent) break;
      if (connection.channels.size === 0 && !connection.isOpen) return false;
    }
    return true;
  }

  /**
   * list is the scan itself. It keeps only the keys that can be those of messages.
   * @returns {Promise<void>}
   */
  async list() {
    while (this.reads.size > 0) await Promise.all(this.reads);

    const { report, sample, store } = this;
    this.began = now();
    if (sample) this.listsKeys ??= false;

    const all = await reportIfSlow(report, "listing the store's keys", Promise.resolve(listerOf(store)?.()));
    this.keys = Array.from(all ?? [], String).filter((key) => key.includes(":m:"));
    if (this.keys.includes(sample)) this.listsKeys = true;
  }

  /**
   * take returns the wanted keys of the latest scan, and forgets them.
   * @type {(isWanted: (key: string) => boolean) => string[]}
   */
  take(isWanted) {
    const taken = this.keys.filter(isWanted);
    this.keys = this.keys.filter((key) => !isWanted(key));
    return taken;
  }
}
