// How the hooks read their arguments.

import { ChannelClient, SkeinClient } from "../../index.js";

/** @import { QueryOptions, Topics } from "../../index.js" */

/** @typedef {SkeinClient | import("../../react.js").ChannelSocket} Source */

/**
 * The client that the hooks have created for each Socket of phoenix.js.
 * @type {WeakMap<object, SkeinClient>}
 */
const clients = new WeakMap();

/**
 * clientOf returns a SkeinClient as it is. For a Socket of phoenix.js, it returns the one client that all hooks share.
 * @type {(source: Source) => SkeinClient}
 */
export function clientOf(source) {
  const lacksHooks = source instanceof ChannelClient && !("list" in source);
  if (lacksHooks) throw new TypeError("the hooks need a SkeinClient, not a ChannelClient");
  if ("join" in source) return source;

  const client = clients.get(source) ?? new SkeinClient(source);
  clients.set(source, client);
  return client;
}

/**
 * existingClientOf is for use during a render. It creates no client, because that would change the Socket.
 * @type {(source: Source) => SkeinClient | undefined}
 */
export const existingClientOf = (source) => ("join" in source ? source : clients.get(source));

/**
 * keyOf returns a text that is equal for the same topics in any order.
 * @type {(topics: Topics) => string}
 */
export const keyOf = (topics) => JSON.stringify([...new Set([topics].flat())].sort());

/**
 * currentParams returns the option params, which is an object or a function that returns one.
 * @type {(options: { params?: object }) => object}
 */
export const currentParams = ({ params }) => (typeof params === "function" ? params() : params) ?? {};

/**
 * urlOf returns the URL in the option load, or undefined if that is a function.
 * @type {(load: QueryOptions["load"]) => string | undefined}
 */
export const urlOf = (load) => (typeof load === "string" ? load : Object(load).href);
