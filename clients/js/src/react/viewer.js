// Whether a component may show rendered data while it has no query or list that would check the user.

import * as React from "react";
import { useCallback, useInsertionEffect, useReducer, useSyncExternalStore } from "react";
import { soon } from "../base/microtask.js";
import { everybody } from "../login/rendered-for.js";
import { existingClientOf } from "./arguments.js";

/** @import { DataOwner, Viewer } from "../login/rendered-for.js" */
/** @import { Source } from "./arguments.js" */

// <Activity> can hide a component, whose data is then kept for its return. Versions of React without it never need
// that. They also skip the cleanup of an insertion effect if its component unmounts behind the fallback of <Suspense>,
// so the data would stay in memory.
export const canHideComponents = "Activity" in React || "unstable_Activity" in React;

/**
 * useMayShow reports whether the user may see the data of an owner, and renders again when that changes. The owner is
 * null if there is no data to guard. Without a client, anybody can be in front of the page, as after a logout.
 * @type {(source: Source | null | undefined, owner: DataOwner | null) => boolean}
 */
export function useMayShow(source, owner) {
  const isPrivate = owner !== null && owner !== everybody;
  /** @type {Viewer | undefined} */
  const viewer = isPrivate && source ? Object(existingClientOf(source)).viewer : undefined;
  const ask = () => !isPrivate || Boolean(viewer?.mayShowDataOf(owner));

  // A server renders for the owner. Hydration must repeat its HTML, so React asks the client only afterwards.
  const subscribe = useCallback((/** @type {() => void} */ render) => viewer?.watch(render) ?? (() => {}), [viewer]);
  const mayShow = useSyncExternalStore(subscribe, ask, () => true);

  // A hidden component has no such subscription, and React can show it again without rendering it.
  const [, render] = useReducer((count) => count + 1, 0);
  useInsertionEffect(() => {
    if (!viewer || !canHideComponents) return undefined;

    const check = () => {
      if (ask() !== mayShow) render();
    };
    soon(check); // the user can have changed since the render, and this kind of effect must not itself cause a render
    return viewer.watch(check);
  }, [viewer, owner, mayShow]);

  return mayShow;
}
