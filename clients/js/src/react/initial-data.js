// Which value of the option initialData belongs to a component's query or list.

import { useInsertionEffect, useRef } from "react";
import { ownerOf } from "../login/rendered-for.js";
import { keyOf, urlOf } from "./arguments.js";

/** @import { QueryOptions, RenderedData, RenderedFor, Topics } from "../../index.js" */
/** @import { Source } from "./arguments.js" */

/**
 * Render has the arguments of one render.
 * @typedef {object} Render
 * @property {Source | null | undefined} source
 * @property {string | null} key stands for the topics and the URL, and is null while there are no topics
 * @property {RenderedData<any>} given has the options initialData and renderedFor of this render
 */

/** @type {RenderedData<any>} */
const nothing = { initialData: undefined, renderedFor: undefined };

/**
 * useInitialData returns the options initialData and renderedFor with which the component's query or list begins. Both
 * come from one render, so that a later renderedFor cannot give old data to another user.
 * @param {string} caller
 * @param {Source | null | undefined} source
 * @param {Topics | null | undefined} topics
 * @param {Pick<QueryOptions<unknown>, "load"> & RenderedData<unknown>} options
 * @returns {RenderedData<any>}
 */
export function useInitialData(caller, source, topics, options) {
  const owner = /** @type {RenderedFor | null} */ (ownerOf(caller, options ?? {}));
  /** @type {RenderedData<any>} */
  const given = owner === null ? nothing : { initialData: options.initialData, renderedFor: owner };
  const key = topics ? keyOf(topics) + urlOf(options?.load) : null;
  const render = { source: topics ? source : null, key, given };

  /** @type {import("react").RefObject<(Render & { data: RenderedData<any> }) | null>} */
  const committed = useRef(null);
  const data = committed.current ? dataAfter(committed.current, render) : render.given;
  // Unlike other effects, this one also runs while <Activity> hides the component.
  useInsertionEffect(() => {
    committed.current = { ...render, data };
  });
  return data;
}

/**
 * dataAfter returns the initial data of a later render. A component can keep passing the same value after its client,
 * its topics or its URL have changed, and that value must not pass for the data of the new query.
 * @type {(previous: Render & { data: RenderedData<any> }, next: Render) => RenderedData<any>}
 */
function dataAfter(previous, next) {
  const isSameQuery = previous.source === next.source && previous.key === next.key;
  if (isSameQuery) return previous.data;
  if (!seemEqual(previous.given.initialData, next.given.initialData)) return next.given;

  // The value is the old one. It belongs to the previous query, if there was one.
  if (previous.source) return nothing;

  // The component has only waited for its client or its topics. The value counts, unless it came with other arguments.
  const hadOtherKey = previous.key !== null && previous.key !== next.key;
  return hadOtherKey ? nothing : previous.data;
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
