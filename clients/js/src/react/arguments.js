// How the hooks read their arguments.

import { SkeinClient } from "../../index.js";

/** @import { QueryOptions, Topics } from "../../index.js" */

/** @typedef {SkeinClient | import("../../react.js").ChannelSocket} Source */

/** @type {WeakMap<object, SkeinClient>} */
const clients = new WeakMap();

/**
 * clientOf gives all hooks of a Socket of phoenix.js the same client.
 * @type {(source: Source) => SkeinClient}
 */
export function clientOf(source) {
  if ("join" in source) return source;
  const client = clients.get(source) ?? new SkeinClient(source);
  clients.set(source, client);
  return client;
}

/**
 * existingClientOf creates no client, because that would change the Socket during a render.
 * @type {(source: Source) => SkeinClient | undefined}
 */
export const existingClientOf = (source) => ("join" in source ? source : clients.get(source));

/**
 * keyOf returns a text that is equal for the same topics in any order.
 * @type {(topics: Topics) => string}
 */
export const keyOf = (topics) => JSON.stringify([...new Set([topics].flat())].sort());

/** @type {(options: { params?: object }) => object} */
export const currentParams = ({ params }) => (typeof params === "function" ? params() : params) ?? {};

/** @type {(load: QueryOptions["load"]) => string | undefined} */
export const urlOf = (load) => (typeof load === "string" ? load : Object(load).href);
