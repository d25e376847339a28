import { isPromise, reportIfSlow } from "../base/callback.js";
import { soon } from "../base/microtask.js";
import { lockWritesOf, visit } from "./locks.js";

/** @import { Store } from "../../index.js" */

/**
 * For each key with unfinished tasks, the end of the latest one. That promise never rejects.
 * @type {WeakMap<Store, Map<string, Promise<unknown>>>}
 */
const latestTasks = new WeakMap();
/**
 * The writes that have begun since the last microtask, by the function that reports their errors.
 * @type {WeakMap<(error: unknown) => void, Promise<unknown>[]>}
 */
const bursts = new WeakMap();

/** @type {(caller: string, store: Store) => void} */
export function checkStore(caller, store) {
  if (typeof store?.getItem !== "function") {
    throw new TypeError(`${caller}: the store must have the methods getItem, setItem and removeItem`);
  }
}

/**
 * writesOf waits for the planned writes of all keys with a given beginning.
 * @type {(store: Store, start?: string) => Promise<unknown>}
 */
export function writesOf(store, start = "") {
  return Promise.all(Array.from(latestTasks.get(store) ?? [], ([key, task]) => key.startsWith(start) && task));
}

/**
 * watchWrite reports a write that is slow. The writes of one burst share a timer, so the application gets one error.
 * @type {(report: (error: unknown) => void, write: Promise<unknown>) => void}
 */
function watchWrite(report, write) {
  const burst = bursts.get(report) ?? [];
  burst.push(write);
  if (burst.length > 1) return;

  bursts.set(report, burst);
  soon(() => {
    bursts.delete(report);
    return reportIfSlow(report, "a write to the store", Promise.all(burst.map((each) => each.catch(() => {}))));
  });
}

/** @type {(key: string) => Error} */
export const damaged = (key) => new Error(`the stored value "${key}" is damaged`);

/**
 * parseStored throws an error of its own, because that of JSON.parse would quote the text, which can have a token.
 * @type {(key: string, text: string) => any}
 */
export function parseStored(key, text) {
  try {
    return JSON.parse(text);
  } catch {
    throw damaged(key);
  }
}

/**
 * Item is one JSON value of a store. The store may be asynchronous, and need not keep the order of calls. So the tasks
 * for one key take turns, even if they come from different Items:
 *
 *   read, write   call the store at once. They are the steps of a task, as are readList and writeList.
 *   run, inTurn   run a task after the earlier ones for the key.
 *   plan          does so too, but a later task of this Item replaces one that is still waiting.
 *   load, save    read and write in turn.
 */
export class Item {
  /**
   * @param {Store} store
   * @param {string} key
   * @param {(error: unknown) => void} report
   */
  constructor(store, key, report) {
    this.store = store;
    this.key = key;
    this.report = report;
    /**
     * The planned task that is waiting for its turn, or null.
     * @type {(() => unknown) | null}
     */
    this.next = null;
  }

  /**
   * Whether a task for this key has yet to end.
   * @returns {boolean}
   */
  get isBusy() {
    return latestTasks.get(this.store)?.has(this.key) ?? false;
  }

  /**
   * read returns null if the item is missing or damaged. An error of the store rejects, so that no write replaces an
   * unread value.
   * @returns {Promise<unknown>}
   */
  async read() {
    const result = this.store.getItem(this.key);
    if (isPromise(result)) lockWritesOf(this.store);

    // If the page has been in the browser's cache during the read, other tabs may have written meanwhile.
    const before = visit;
    const text = await result;
    if (visit !== before) return this.read();

    try {
      return parseStored(this.key, text ?? "null");
    } catch (error) {
      this.report(error);
      return null;
    }
  }

  /**
   * readList returns the valid entries of a list. Any other value counts as an empty list.
   * @type {(isValid: (entry: any) => boolean) => Promise<any[]>}
   */
  async readList(isValid) {
    const list = await this.read();
    return Array.isArray(list) ? list.filter(isValid) : [];
  }

  /**
   * write stores a value, or removes the item if the value is null.
   * @type {(value: unknown) => Promise<void>}
   */
  async write(value) {
    const { key, report, store } = this;
    const result = value === null ? store.removeItem(key) : store.setItem(key, JSON.stringify(value));
    if (!isPromise(result)) return;

    const written = Promise.resolve(result);
    watchWrite(report, written);
    await written;
  }

  /**
   * writeList removes the item if the list is empty.
   * @type {(list: unknown[]) => Promise<void>}
   */
  writeList(list) {
    return this.write(list.length > 0 ? list : null);
  }

  /**
   * load reads the value after the writes that have begun, such as those of a channel that was just left. It returns
   * undefined after an error.
   * @returns {Promise<unknown>}
   */
  load() {
    return this.inTurn(() => this.read());
  }

  /** @type {(value: unknown) => void} */
  save(value) {
    this.plan(() => this.write(value));
  }

  /**
   * plan runs a task in turn, unless a later one replaces it while it waits.
   * @type {(task: () => unknown) => void}
   */
  plan(task) {
    if (!this.next) {
      void this.inTurn(async () => {
        const { next } = this;
        this.next = null;
        await next?.();
      });
    }
    this.next = task;
  }

  /**
   * inTurn is like run, but never begins the task at once, and reports its error instead of rejecting.
   * @type {<T>(task: () => Promise<T>) => Promise<T | void>}
   */
  inTurn(task) {
    return this.run(() => Promise.resolve().then(task)).catch(this.report);
  }

  /**
   * run runs a task after the earlier ones of all channels for this key, or at once if there are none.
   * @type {<T>(task: () => Promise<T>) => Promise<T>}
   */
  run(task) {
    const { store, key } = this;
    const tasks = latestTasks.get(store) ?? new Map();
    const result = tasks.get(key)?.then(task) ?? task();

    // The key is free again when this task ends, unless a later task has lined up behind it.
    const end = () => {
      if (tasks.get(key) === turn) tasks.delete(key);
    };
    const turn = result.then(end, end);
    tasks.set(key, turn);
    latestTasks.set(store, tasks);
    return result;
  }
}
