// The judge's own scripts in the browser. A tab keeps their settings in sessionStorage, which outlasts its documents.

/**
 * probe runs before the app's script. A headless browser keeps all tabs visible, so it can pretend that one is hidden.
 * @returns {void}
 */
export function probe() {
  const { get } = Object.getOwnPropertyDescriptor(Document.prototype, "visibilityState");
  Object.defineProperties(document, {
    visibilityState: { get: () => sessionStorage.visibility ?? get.call(document) },
    hidden: { get: () => document.visibilityState === "hidden" },
  });

  window.hiddenRequests = [];
  const { fetch } = window;
  window.fetch = (url, options) => {
    if (document.hidden) window.hiddenRequests.push(new URL(url, location.href).pathname);
    return fetch(url, options);
  };

  new MutationObserver(() => (window.renderedAt = Date.now())).observe(document, { childList: true, subtree: true });

  window.uncaught = [];
  const noteUncaught = (error) => {
    const isOfLibrary = /(skein|phoenix)\.js/.test(error?.stack) && error.name !== "SendError";
    if (isOfLibrary) window.uncaught.push(error.stack);
  };
  window.addEventListener("error", ({ error }) => noteUncaught(error));
  window.addEventListener("unhandledrejection", ({ reason }) => noteUncaught(reason));

  window.applyTransport = (url, { LongPoll, Socket }, backoff) => {
    const transport = { "phoenix.js": WebSocket, "long-poll": LongPoll }[sessionStorage.transport];
    return transport ? new Socket(url, { ...backoff, transport }) : url;
  };

  window.applyRefresh = (client) => {
    const [refresh, { list, query }] = [Number(sessionStorage.refresh), client];
    if (!refresh) return;
    client.list = (topic, options) => list.call(client, topic, { ...options, refresh });
    client.query = (topics, options) => query.call(client, topics, { ...options, refresh });
  };
}

/**
 * worker is a service worker that answers from its cache whatever the headers say, and then updates the cache.
 * @returns {void}
 */
export function worker() {
  self.addEventListener("activate", (event) => event.waitUntil(self.clients.claim()));
  self.addEventListener("fetch", (event) => {
    const { request } = event;
    if (request.method !== "GET" || request.destination !== "" || /\/(login|socket)\//.test(request.url)) return;
    event.respondWith(caches.open("routes").then(async (cache) => {
      const cached = await cache.match(request, { ignoreVary: true });
      const fresh = fetch(request).then(async (response) => {
        if (response.ok) await cache.put(request, response.clone());
        return response;
      });
      event.waitUntil(fresh);
      return cached ?? fresh;
    }));
  });
}

/** @type {(isHidden: boolean) => void} */
export function setHidden(isHidden) {
  if (isHidden) sessionStorage.visibility = "hidden";
  else delete sessionStorage.visibility;
  document.dispatchEvent(new Event("visibilitychange"));
}
