// What a page needs to try the stores of clients/js, among them the IndexedDB store as its README prints it.

import { readFileSync } from "node:fs";

const readme = readFileSync(new URL("../../../clients/js/README.md", import.meta.url), "utf8");
const [openStore] = readme.match(/^async function openStore[^]*?^}$/m);

/** plainStore runs in a page. It is what applications of 0.6.0 have: three methods, and a transaction for each call. */
async function plainStore(name) {
  const opening = indexedDB.open(name);
  opening.onupgradeneeded = () => opening.result.createObjectStore("items");
  const database = await new Promise((resolve) => (opening.onsuccess = () => resolve(opening.result)));
  const call = (mode, method, ...args) => new Promise((resolve, reject) => {
    const transaction = database.transaction("items", mode);
    const request = transaction.objectStore("items")[method](...args);
    transaction.oncomplete = () => resolve(request.result);
    transaction.onabort = () => reject(transaction.error);
    transaction.commit();
  });
  return {
    getItem: (key) => call("readonly", "get", key),
    setItem: (key, value) => call("readwrite", "put", value, key),
    removeItem: (key) => call("readwrite", "delete", key),
  };
}

export const storeKinds = ["localStorage", "IndexedDB", "IndexedDB without keys"];

/** storesScript defines window.stores, which has a function for each kind that opens the store with a name. */
export const storesScript = `window.stores = {
  "localStorage": async () => localStorage,
  "IndexedDB": ${openStore},
  "IndexedDB without keys": ${plainStore},
};`;
