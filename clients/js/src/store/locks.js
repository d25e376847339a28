// Tabs share a store. Each message has a key of its own, and needs no lock. But several tabs read, change and write the
// index and the lists of old releases, so these changes take a lock of the browser's Web Locks API.

import { usualTimeLimit, tooSlow } from "../base/callback.js";

/** @import { Store } from "../../index.js" */
/** @import { Item } from "./item.js" */

/**
 * The stores whose changes take a lock.
 * @type {WeakSet<Store>}
 */
const locked = new WeakSet();
/**
 * A visit lasts from the time that the page is shown until it is left, which aborts this controller. A page that
 * returns from the browser's cache has lost its locks, and gets a new controller.
 * @type {AbortController | null}
 */
export let visit = null;

/**
 * lockWritesOf turns the locks on for a store that has proved to be asynchronous, if the platform has tabs and locks.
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
 * withLock runs a task in one tab at a time. The task always runs, and only once, even if the lock cannot be had.
 * @type {<T>(item: Item, task: () => Promise<T>) => Promise<T>}
 */
export async function withLock({ store, key, report }, task) {
  if (!locked.has(store) || visit?.signal.aborted) return task();

  // A frozen tab could hold the lock forever. Stealing it and letting go passes it on to the tabs that wait.
  const name = `skein ${key}`;
  const timer = setTimeout(() => {
    report(tooSlow("another tab's write to the store", usualTimeLimit));
    navigator.locks.request(name, { steal: true }, () => {}).catch(report);
  }, usualTimeLimit);

  /** @type {ReturnType<typeof task> | undefined} */
  let result;
  const run = () => {
    clearTimeout(timer);
    result ??= task();
    return result;
  };

  // The request fails if the page is left, if the lock is stolen, or if the browser refuses locks and shared storage.
  // The second call of run then begins the task without a lock, or returns the result of the first call.
  return navigator.locks.request(name, { signal: visit?.signal }, run).then(run, run);
}
