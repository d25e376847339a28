// Requests to the web app.

/** LoggedOut is the error of a request without a valid session. */
export class LoggedOut extends Error {}

/** @type {{user: string}} the user whom the page shows, whose changes must not reach the account of a later login */
export const page = { user: "" };

/**
 * api repeats a request while the app is unreachable. Each change has a key, so the app stores it once.
 * @template T
 * @param {string} method
 * @param {string} path
 * @param {object} [fields]
 * @returns {Promise<T>}
 */
export async function api(method, path, fields) {
  const body = fields && JSON.stringify({ ...fields, key: crypto.randomUUID() });
  for (;;) {
    // After the Back button, a cache would return the session of an earlier user.
    // A service worker can ignore no-store, so each request also has a new URL.
    const request = { method, body, headers: { "Content-Type": "application/json" } };
    const query = new URLSearchParams({ user: page.user, _: String(Date.now()) });
    const { status, text } = await fetch(`/api${path}?${query}`, { ...request, cache: "no-store" })
      .then(async (response) => ({ status: response.status, text: await response.text() }))
      .catch(() => ({ status: 503, text: "" }));
    if (status === 200) return JSON.parse(text);
    if (status === 401) throw new LoggedOut();
    if (status <= 500) throw new Error(JSON.parse(text).error);
    await new Promise((resolve) => setTimeout(resolve, 500 + 1000 * Math.random()));
  }
}
