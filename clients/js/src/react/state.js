// The states that the hooks return. React compares them by identity, and renders whenever it gets a new object.

import { SkeinClient } from "../../index.js";

/** @import { ListOptions, RenderedData, SkeinList, SkeinQuery } from "../../index.js" */
/** @import { ChannelState as State } from "../../react.js" */

/** @typedef {Pick<SkeinList, "items" | "status" | "error">} ListState */
/** @typedef {Pick<SkeinQuery, "data" | "status" | "error">} QueryState */

/** @type {State} */
export const idle = { status: "idle", error: null, loaded: false, loadError: null };
/** @type {State} */
export const joining = { ...idle, status: "joining" };
/** @type {ListState} */
export const loading = { items: [], status: "loading", error: null };
/** @type {QueryState} */
export const noData = { data: undefined, status: "loading", error: null };

// These parts turn a state with data into a stale one.
export const catchingUp = /** @type {const} */ ({ status: "stale", error: { reason: "catching up" } });
const notConnected = /** @type {const} */ ({ status: "stale", error: { reason: "not connected" } });

/**
 * firstQueryState returns the state of a query that has yet to begin. It is the same on a server.
 * @type {(data: unknown) => QueryState}
 */
export const firstQueryState = (data) => (data === undefined ? noData : { data, ...notConnected });

/**
 * firstListState returns the state of a list that has yet to begin. It is the same on a server.
 * @type {(topic: string | null | undefined, options: ListOptions & RenderedData<unknown>) => ListState}
 */
export function firstListState(topic, options) {
  if (options.initialData === undefined) return loading;
  return { items: Object(SkeinClient).initialItems(topic, options), ...notConnected };
}

/**
 * keptIfEqual keeps the object if nothing has changed, so that React need not render.
 * @type {<T extends object>(before: T, next: T) => T}
 */
export function keptIfEqual(before, next) {
  return Object.entries(next).every(([name, value]) => value === Object(before)[name]) ? before : next;
}
