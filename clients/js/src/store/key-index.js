import { Item, writesOf } from "./item.js";
import { listerOf } from "./key-scan.js";
import { withLock } from "./locks.js";

/** @import { Store } from "../../index.js" */
/**
 * A run is a series of keys that one writer numbers from 0. Its name is their common beginning. An entry of the index
 * has that name, and the number of keys to read.
 * @typedef {[run: string, length: number][]} Runs
 */

export const runLength = 36 ** 2; // the number of a key has two digits in base 36
const step = 8; // the index lists a few keys in advance, so that most messages do not change it
const checks = 3; // how often the index is checked after the latest message
const checkInterval = 500; // milliseconds between these checks, on average

/**
 * For each store, the runs that have yet to be written to its index, as lengths by their names.
 * @type {WeakMap<Store, Map<string, number>>}
 */
const unindexedRuns = new WeakMap();

/** @type {(run: string, number: number) => string} */
export const keyOf = (run, number) => `${run}:${number.toString(36).padStart(2, "0")}`;

/**
 * topicOf returns the topic in a key of the form TOPIC:RUN:NN after start. A topic can contain any character.
 * @type {(start: string, key: string) => string | undefined}
 */
export const topicOf = (start, key) => /^([^]+):[0-9a-z]{10,}:[0-9a-z]{2}$/.exec(key.slice(start.length))?.[1];

/** @type {(entry: any) => boolean} */
const isRun = (entry) => typeof entry?.[0] === "string" && entry[1] > 0;

/** @type {(run: Runs[0]) => string[]} */
const keysOfRun = ([run, length]) => Array.from({ length: Math.min(length, runLength) }, (_, n) => keyOf(run, n));

/**
 * KeyIndex lists the keys of stored messages, because some stores cannot list their keys, and others do it slowly.
 *
 * The index is the only value that several tabs change, so it can be wrong in both directions. A listed key without a
 * value does no harm, and tidy removes its entry. A missing key could lose a message. It has two causes, with these
 * remedies:
 *
 *   - A page ends before its entry is written. So a store that cannot list its keys first gets each new entry in a
 *     second item, which is named latest and needs no read and no lock. In any other store, a KeyScan finds the
 *     message.
 *   - Two tabs erase each other's entries. So the index is checked a few times after each message, and repaired.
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

    /** The beginning of the keys of all messages under the prefix. */
    this.start = `${prefix}:m:`;
    this.index = new Item(store, `${prefix}:runs`, report);
    /** This item has the newest entries, for a page that ends before it gets to the index. */
    this.latest = new Item(store, `${prefix}:run`, report);
    /** The entries of all channels that the item latest must keep, as lengths by the name of their run. */
    this.unindexed = unindexedRuns.get(store) ?? new Map();
    unindexedRuns.set(store, this.unindexed);

    /**
     * The entries that the next change adds to the index.
     * @type {Runs}
     */
    this.added = [];
    /**
     * The promise of that change, or null if none is waiting.
     * @type {Promise<void> | null}
     */
    this.nextChange = null;
    /** Whether the index may have a run to remove. */
    this.indexed = false;

    /**
     * The entries that the checks look for, by the keys of their messages.
     * @type {Map<string, Runs[0]>}
     */
    this.recent = new Map();
    /** The index entry that covers the latest stored message, as the text "RUN LENGTH". */
    this.entry = "";
    /** How many more checks of the index follow the latest message. */
    this.checksLeft = 0;
    /**
     * The timer of the next check.
     * @type {ReturnType<typeof setTimeout> | undefined}
     */
    this.timer = undefined;
  }

  /**
   * read returns the indexed keys with a given beginning. Some of them have no value. It reads the index only
   * after the promise in after has resolved.
   * @type {(start: string, after?: unknown) => Promise<string[]>}
   */
  async read(start, after) {
    // The item latest is read at once, before a new message replaces its entries.
    const [latest] = await Promise.all([this.latest.readList(isRun), after]);
    const indexed = await this.index.readList(isRun);

    // An earlier page has ended before these entries reached the index.
    const missing = latest.filter(([run, length]) => length > (new Map(indexed).get(run) ?? 0));
    if (missing.length > 0) this.record(missing).catch(this.report);

    const runs = [...indexed, ...missing].filter(([run]) => run.startsWith(start));
    this.indexed ||= runs.length > 0;
    return runs.flatMap(keysOfRun);
  }

  /**
   * add stores the message with this number in a run by calling write. It resolves when other pages can find the key.
   * @type {(run: string, number: number, write: () => Promise<void>) => Promise<void>}
   */
  async add(run, number, write) {
    const { keyScan, store, unindexed } = this;
    const key = keyOf(run, number);
    const length = number - (number % step) + step;
    const entry = `${run} ${length}`;

    // Whether the message waits for its entry in the index depends on the store:
    //   - If it has no method that lists keys, each message waits, because another tab can remove an entry at any time.
    //   - If it has one, but no scan has found a message with it yet, the first message of each entry waits.
    //   - If a scan has found one (listsKeys), no message waits. The next check writes the entry.
    const canList = listerOf(store);
    const needsIndex = !canList || (!keyScan?.listsKeys && entry !== this.entry);
    const needsLatest = !canList && number % step === 0;

    this.recent.set(key, [run, length]);
    this.checksLeft = checks;
    this.planCheck();
    keyScan?.expect(key);

    // The item latest is written before the message, so that no message is lost if the page ends between the two. If
    // that write fails, the message and the index are still written, and the error is reported after they succeed.
    const announced = needsLatest ? this.writeLatest(run, length) : null;
    announced?.catch(() => {});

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
   * planCheck starts the timer of the next check. Its time is random, because tabs that write at the same moment erase
   * each other's entries.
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
   * writeLatest writes an entry to the item latest. All topics share that item, so it also writes their entries that
   * have yet to reach the index.
   * @type {(run: string, length: number) => Promise<void>}
   */
  writeLatest(run, length) {
    const runs = [...this.unindexed.set(run, length)];
    this.indexed = true;
    return this.latest.write(runs.filter(([name]) => name.startsWith(this.start)));
  }

  /**
   * record adds entries to the index. All calls share one change until that change has read the index.
   * @type {(runs: Runs) => Promise<void>}
   */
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

      // A later tidy has work to do if a run of this topic remains, or is on its way to the index.
      this.indexed = this.recent.size + this.added.length > 0 || [...lengths].some(([run]) => run.startsWith(start));
    });

    // The checks end now, because a later one would add the removed runs again.
    this.check(true);

    // A run is empty only after the pending removals of its messages.
    const removals = writesOf(store, start);
    latest.plan(async () => {
      await removals;
      if (this.indexed) await removeEmpty();
    });
  }

  /**
   * change reads the index, lets edit change the lengths of its runs, and writes any difference, all under a lock.
   * @type {(edit: (lengths: Map<string, number>) => Promise<void>) => Promise<void>}
   */
  change(edit) {
    const { index } = this;
    return index.run(() => withLock(index, async () => {
      const before = await index.readList(isRun).catch((error) => {
        this.nextChange = null; // edit will not run, so the next call of record must try again
        throw error;
      });

      const lengths = new Map(before);
      await edit(lengths);

      const after = [...lengths];
      if (JSON.stringify(after) !== JSON.stringify(before)) await index.writeList(after);
    }));
  }
}
