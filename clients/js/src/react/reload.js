import { returnableFromEffect } from "../base/effect.js";

/** @import { SkeinList, SkeinQuery } from "../../index.js" */

/**
 * reloadSoon reloads in a microtask. The application can call reload in an effect that runs before the hook's own, and
 * the load must use the options of that same render.
 * @type {(current: () => SkeinList | SkeinQuery | null) => Promise<boolean>}
 */
export function reloadSoon(current) {
  return returnableFromEffect(Promise.resolve().then(() => current()?.reload() ?? false));
}
