import { Item, writesOf } from "./item.js";
import { listerOf } from "./key-scan.js";
import { withLock } from "./locks.js";

/** @import { Store } from "../../index.js" */
/**
 * A run is the common beginning of keys that a writer numbers.
 * @typedef {[run: string, length: number][]} Runs
 */

export const runLength = 36 ** 2;
const step = 8; // the index lists a few keys in advance, so that most messages do not change it
const checks = 3; // of the index, after the latest message
const checkInterval = 500; // milliseconds, on average

/**
 * The runs of all channels that are on their way to an index.
 * @type {WeakMap<Store, Map<string, number>>}
 */
const unindexedRuns = new WeakMap();

/** @type {(run: string, number: number) => string} */
export const keyOf = (run, number) => `${run}:${number.toString(36).padStart(2, "0")}`;

/**
 * A topic can contain any character.
 * @type {(start: string, key: string) => string | undefined}
 */
export const topicOf = (start, key) => /^([^]+):[0-9a-z]{10,}:[0-9a-z]{2}$/.exec(key.slice(start.length))?.[1];

/** @type {(entry: any) => boolean} */
const isRun = (entry) => typeof entry?.[0] === "string" && entry[1] > 0;

/** @type {(run: Runs[0]) => string[]} */
const keysOfRun = ([run, length]) => Array.from({ length: Math.min(length, runLength) }, (_, n) => keyOf(run, n));

/**
 * KeyIndex keeps an index of the keys of stored messages, which is the only value that several tabs change. They can
 * erase each other's entries, and a page can end before its entry is written, so a KeyScan looks for further keys.
 */
export class KeyIndex {
  /**
   * @param {Store} store
   * @param {string} prefix
   * @param {(error: unknown) => void} report
   * @param {import("./key-scan.js").KeyScan} [keyScan]
   */
  constructor(store, prefix, report, keyScan) {
    this.keyScan = keyScan;
    this.store = store;
    this.report = report;
    this.start = `${prefix}:m:`;
    this.index = new Item(store, `${prefix}:runs`, report);
    /** It has the newest runs, for a page that ends before it gets to the index. */
    this.latest = new Item(store, `${prefix}:run`, report);
    this.unindexed = unindexedRuns.get(store) ?? new Map();
    unindexedRuns.set(store, this.unindexed);
    /**
     * The runs for the next change of the index.
     * @type {Runs}
     */
    this.added = [];
    /**
     * The end of that change, or null if none is waiting.
     * @type {Promise<void> | null}
     */
    this.nextChange = null;
    /** Whether the index may have a run to remove. */
    this.indexed = false;
    /**
     * The entries that new messages need, by their keys.
     * @type {Map<string, Runs[0]>}
     */
    this.recent = new Map();
    /** The entry of the latest stored message. */
    this.entry = "";
    this.checksLeft = 0;
    /**
     * It begins the next check.
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
  }

  /**
   * read returns the indexed keys with a given beginning. Some of them have no value.
   * @type {(start: string, after?: unknown) => Promise<string[]>}
   */
  async read(start, after) {
    // The item latest is read at once, before a new message replaces its entries.
    const [latest] = await Promise.all([this.latest.readList(isRun), after]);
    const indexed = await this.index.readList(isRun);
    const missing = latest.filter(([run, length]) => length > (new Map(indexed).get(run) ?? 0));
    if (missing.length > 0) this.record(missing).catch(this.report);
    const runs = [...indexed, ...missing].filter(([run]) => run.startsWith(start));
    this.indexed ||= runs.length > 0;
    return runs.flatMap(keysOfRun);
  }

  /**
   * add writes a key, and ends when other pages find it. Short-lived messages need not reach the index.
   * @type {(run: string, number: number, write: () => Promise<void>) => Promise<void>}
   */
  async add(run, number, write) {
    const { keyScan, store, unindexed } = this;
    const key = keyOf(run, number);
    const length = number - (number % step) + step;
    const entry = `${run} ${length}`;

    // Another tab can remove an entry at any time, so a store without a list of keys needs it with each message. Where
    // a scan is known to find the message, the index only saves time, and the next check is early enough.
    const canList = listerOf(store);
    const needsIndex = !canList || (!keyScan?.listsKeys && entry !== this.entry);
    const needsLatest = !canList && number % step === 0;
    this.recent.set(key, [run, length]);
    this.checksLeft = checks;
    this.planCheck();
    keyScan?.expect(key);

    // The item latest comes first, so that the page can end after either write. The index must not depend on its
    // success, so its error is reported last, unless the message fails too.
    const announced = needsLatest ? this.writeLatest(run, length) : null;
    announced?.catch(() => {}); // reported below, unless the message fails too
    try {
      await write();
      if (needsIndex) await this.record([[run, length]]);
      this.entry = entry;
      if (announced) await announced.catch(this.report);
    } catch (error) {
      this.recent.delete(key);
      throw error;
    } finally {
      if (needsLatest && unindexed.get(run) === length) unindexed.delete(run);
    }
  }

  /**
   * The time is random, because tabs that write at the same moment erase each other's entries.
   * @returns {void}
   */
  planCheck() {
    this.timer ??= setTimeout(() => {
      this.timer = undefined;
      this.checksLeft--;
      this.check(this.checksLeft === 0);
    }, checkInterval * (0.5 + Math.random()));
  }

  /**
   * check gives the index the recent messages that it lacks.
   * @type {(isLast: boolean) => void}
   */
  check(isLast) {
    if (this.recent.size > 0) this.record([...this.recent.values()]).catch(this.report);
    if (!isLast) return this.planCheck();
    this.recent.clear();
    clearTimeout(this.timer);
    this.timer = undefined;
  }

  /**
   * writeLatest keeps the runs of other topics that the index lacks.
   * @type {(run: string, length: number) => Promise<void>}
   */
  writeLatest(run, length) {
    const runs = [...this.unindexed.set(run, length)];
    this.indexed = true;
    return this.latest.write(runs.filter(([name]) => name.startsWith(this.start)));
  }

  /** @type {(runs: Runs) => Promise<void>} */
  record(runs) {
    this.added.push(...runs);
    this.indexed = true;
    this.nextChange ??= this.change(async (lengths) => {
      this.nextChange = null;
      for (const [run, length] of this.added.splice(0)) lengths.set(run, Math.max(length, lengths.get(run) ?? 0));
    });
    return this.nextChange;
  }

  /**
   * tidy removes the empty runs with this beginning. A later message adds its run again.
   * @type {(start: string) => void}
   */
  tidy(start) {
    const { latest, store } = this;
    /** @type {(keys: string[]) => Promise<boolean>} */
    const hasAny = async (keys) => (await Promise.all(keys.map((key) => store.getItem(key)))).some(Boolean);
    /** @type {(run: Runs[0]) => Promise<boolean>} */
    const isEmpty = async (run) => {
      if (!run[0].startsWith(start)) return false;
      const keys = keysOfRun(run);
      // Messages leave in their order, so the last keys of a run usually decide.
      return !(await hasAny(keys.slice(-step))) && !(await hasAny(keys.slice(0, -step)));
    };
    const removeEmpty = () => this.change(async (lengths) => {
      for (const run of lengths) if (await isEmpty(run)) lengths.delete(run[0]);

      const runs = await latest.readList(isRun);
      const empty = await Promise.all(runs.map(isEmpty));
      const rest = runs.filter((_, i) => !empty[i]);
      if (rest.length < runs.length) await latest.writeList(rest);
      this.indexed = this.recent.size + this.added.length > 0 || [...lengths].some(([run]) => run.startsWith(start));
    });
    this.check(true);
    const removals = writesOf(store, start);
    latest.plan(async () => {
      await removals;
      if (this.indexed) await removeEmpty();
    });
  }

  /** @type {(edit: (lengths: Map<string, number>) => Promise<void>) => Promise<void>} */
  change(edit) {
    const { index } = this;
    return index.run(() => withLock(index, async () => {
      const before = await index.readList(isRun).catch((error) => {
        this.nextChange = null;
        throw error;
      });
      const lengths = new Map(before);
      await edit(lengths);
      const after = [...lengths];
      if (JSON.stringify(after) !== JSON.stringify(before)) await index.writeList(after);
    }));
  }
}
