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
 * @property {unknown} given is the option initialData, as the component has passed it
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
  const isAllowed = useSyncExternalStore(subscribeToNothing, () => offer(source, data), () => true);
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

  // The value is the old one. It belongs to the previous query, if there was one.
  if (previous.source) return undefined;

  // The component has only waited for its client or its topics. The value counts, unless it came with other arguments.
  const hadOtherKey = previous.key !== null && previous.key !== next.key;
  return hadOtherKey ? undefined : previous.data;
}

/**
 * seemEqual compares contents, because a component can build its value anew in each render.
 * @type {(a: unknown, b: unknown) => boolean}
 */
function seemEqual(a, b) {
  try {
    return a === b || JSON.stringify(a) === JSON.stringify(b);
  } catch {
    // JSON cannot describe a BigInt or a cycle. Taking the value for the old one is safe: the new query then begins
    // without initial data, instead of showing that of another query.
    return true;
  }
}

/**
 * offer hands the data to the client, which remembers under which login it first saw it. The result says whether the
 * current user may see the data. Without a client, nothing speaks against that.
 * @type {(source: Source | null | undefined, data: unknown) => boolean}
 */
function offer(source, data) {
  if (!source || data === undefined) return true;

  /** @type {{ claimData?(data: unknown): boolean }} */
  const client = Object(existingClientOf(source));
  return client.claimData?.(data) ?? true;
}
