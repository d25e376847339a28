// Which value of the option initialData a component may show.

import { useInsertionEffect, useRef, useSyncExternalStore } from "react";
import { existingClientOf, keyOf, urlOf } from "./arguments.js";

/** @import { QueryOptions, Topics } from "../../index.js" */
/** @import { Source } from "./arguments.js" */

/**
 * Render has the arguments of one render.
 * @typedef {object} Render
 * @property {Source | null | undefined} source
 * @property {string | null} key stands for the topics and the URL, and is null while there are no topics
 * @property {unknown} given the option initialData
 */

const subscribeToNothing = () => () => {};

/**
 * useInitialData returns the data with which the component's query or list begins, or undefined.
 * @param {Source | null | undefined} source
 * @param {Topics | null | undefined} topics
 * @param {Pick<QueryOptions<unknown>, "load" | "initialData">} options
 * @returns {unknown}
 */
export function useInitialData(source, topics, options) {
  const key = topics ? keyOf(topics) + urlOf(options?.load) : null;
  const render = { source: topics ? source : null, key, given: options?.initialData };

  /** @type {import("react").RefObject<(Render & { data: unknown }) | null>} */
  const committed = useRef(null);
  const data = committed.current ? dataAfter(committed.current, render) : render.given;
  // Unlike other effects, this one also runs while <Activity> hides the component.
  useInsertionEffect(() => {
    committed.current = { ...render, data };
  });

  // Hydration must repeat what the server has rendered, so React asks the client only afterwards.
  const isAllowed = useSyncExternalStore(subscribeToNothing, () => mayShow(source, data), () => true);
  return isAllowed ? data : undefined;
}

/**
 * dataAfter returns the initial data of a later render. A component can keep passing the same value after its client,
 * its topics or its URL have changed, and that value must not pass for the data of the new query.
 * @type {(previous: Render & { data: unknown }, next: Render) => unknown}
 */
function dataAfter(previous, next) {
  const isSameQuery = previous.source === next.source && previous.key === next.key;
  if (isSameQuery) return previous.data;
  if (!seemEqual(previous.given, next.given)) return next.given;

  // The old value still counts if the component had no client or no topics before, and now begins its first query.
  const hasOnlyWaited = !previous.source && (previous.key ?? next.key) === next.key;
  return hasOnlyWaited ? previous.data : undefined;
}

/**
 * seemEqual compares contents, because a component can build its value anew in each render.
 * @type {(a: unknown, b: unknown) => boolean}
 */
function seemEqual(a, b) {
  try {
    return a === b || JSON.stringify(a) === JSON.stringify(b);
  } catch {
    return true; // it has a BigInt or a cycle, and the component then only waits for its load
  }
}

/**
 * mayShow asks the client whether the data may belong to its current user. Without a client, nothing speaks against it.
 * @type {(source: Source | null | undefined, data: unknown) => boolean}
 */
function mayShow(source, data) {
  if (!source || data === undefined) return true;

  /** @type {{ acceptsInitialData?(data: unknown): boolean }} */
  const client = Object(existingClientOf(source));
  return client.acceptsInitialData?.(data) ?? true;
}
