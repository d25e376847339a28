// Messages need no lock. Two things that tabs read, change and write do: the index, and the pages of older clients.

import { usualTimeLimit, tooSlow } from "../base/callback.js";

/** @import { Store } from "../../index.js" */
/** @import { Item } from "./item.js" */

/** @type {WeakSet<Store>} */
const locked = new WeakSet();
/**
 * A visit lasts from the time that the page is shown until it is left, which aborts this controller. A page
 * that returns from the browser's cache has lost its locks, and gets a new one.
 * @type {AbortController | null}
 */
export let visit = null;

/**
 * A store needs locks if it is asynchronous.
 * @type {(store: Store) => void}
 */
export function lockWritesOf(store) {
  if (!globalThis.isSecureContext || !globalThis.navigator?.locks) return; // Node has locks too, but no tabs
  locked.add(store);
  if (visit) return;
  visit = new AbortController();
  addEventListener("pagehide", () => visit?.abort(), { capture: true }); // before the listeners of the app
  addEventListener("pageshow", ({ persisted }) => {
    if (persisted) visit = new AbortController();
  });
}

/**
 * withLock runs a task in one tab at a time.
 * @type {<T>(item: Item, task: () => Promise<T>) => Promise<T>}
 */
export async function withLock({ store, key, report }, task) {
  if (!locked.has(store) || visit?.signal.aborted) return task();
  const name = `skein ${key}`;
  const timer = setTimeout(() => {
    report(tooSlow("another tab's write to the store", usualTimeLimit));
    // The lock passes on to the tabs that wait for it.
    navigator.locks.request(name, { steal: true }, () => {}).catch(report);
  }, usualTimeLimit);
  /** @type {ReturnType<typeof task> | undefined} */
  let result;
  const run = () => {
    clearTimeout(timer);
    result ??= task();
    return result;
  };
  // The task runs without a lock in a page that is being left, and where a browser refuses locks and shared storage.
  return navigator.locks.request(name, { signal: visit?.signal }, run).then(run, run);
}
