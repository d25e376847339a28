import { returnableFromEffect } from "../base/effect.js";

/** @import { SkeinList, SkeinQuery } from "../../index.js" */

/**
 * reloadSoon waits for the hook's own effect, which passes on the options of the same render as the caller's.
 * @type {(current: () => SkeinList | SkeinQuery | null) => Promise<void>}
 */
export function reloadSoon(current) {
  return returnableFromEffect(Promise.resolve().then(() => current()?.reload()));
}
