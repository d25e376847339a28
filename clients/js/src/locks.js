// Web Locks keep a tab from overwriting what another one has stored between its read and its write.

/** @import { Store } from "../index.js" */

/** @type {WeakSet<Store>} */
const locked = new WeakSet();
/** @type {AbortController | null} aborts when the page is left */
let visit = null;

/** @type {(store: Store) => void} A store needs locks if it is asynchronous. */
export function lockWritesOf(store) {
  if (!globalThis.isSecureContext || !navigator.locks) return; // Node has locks too, but no tabs
  locked.add(store);
  if (visit) return;
  visit = new AbortController();
  addEventListener("pagehide", () => visit?.abort());
  addEventListener("pageshow", ({ persisted }) => persisted && (visit = new AbortController()));
}

/** @type {(store: Store, key: string, task: () => Promise<void>) => Promise<void>} runs a task in one tab at a time */
export async function withLock(store, key, task) {
  if (!locked.has(store)) return task();
  let granted = false;
  try {
    await navigator.locks.request(`skein ${key}`, { signal: visit?.signal }, () => {
      granted = true;
      return task();
    });
  } catch (error) {
    if (granted) throw error;
    // A page that is being left cannot wait, and a browser refuses locks where it refuses shared storage.
    await task();
  }
}
