/** @import { SkeinList, SkeinQuery } from "../../index.js" */

/**
 * reloadSoon waits for the hook's own effect, which passes on the options of the same render as the caller's.
 * Its promise is also a function that does nothing: after useEffect(() => reload()), React calls the result as the
 * effect's cleanup, and would unmount the whole app if that failed.
 * @type {(current: () => SkeinList | SkeinQuery | null) => Promise<void> & (() => void)}
 */
export function reloadSoon(current) {
  const promise = Promise.resolve().then(() => current()?.reload());
  const cleanup = Object.setPrototypeOf(() => {}, Promise.prototype);
  for (const name of /** @type {const} */ (["then", "catch", "finally"])) cleanup[name] = promise[name].bind(promise);
  return cleanup;
}
