// Runs in a page: an asynchronous store as apps write it.

/** installStore sets window.store. Its writes to keys that contain window.late wait for a call of window.release. */
export async function installStore() {
  const result = (request) => new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
  const opening = indexedDB.open("app");
  opening.onupgradeneeded = () => opening.result.createObjectStore("items");
  const database = await result(opening);
  const items = () => database.transaction("items", "readwrite").objectStore("items");
  window.store = {
    getItem: (key) => result(items().get(key)),
    removeItem: (key) => result(items().delete(key)),
    async setItem(key, value) {
      if (window.late && key.includes(window.late)) await new Promise((resolve) => (window.release = resolve));
      await result(items().put(value, key));
    },
  };
}
