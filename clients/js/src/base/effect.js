/**
 * returnableFromEffect wraps a promise in a harmless function that can still be awaited. The reason is a call such as
 * useEffect(() => reload()): React calls the result as the effect's cleanup, and would unmount the whole app if that
 * failed.
 * @type {(promise: Promise<boolean>) => Promise<boolean>}
 */
export function returnableFromEffect(promise) {
  // The function inherits from Promise so that instanceof works, and therefore needs its own apply, bind and call.
  const { apply, bind, call } = Function.prototype;
  const cleanup = Object.setPrototypeOf(Object.assign(() => promise, { apply, bind, call }), Promise.prototype);

  for (const name of /** @type {const} */ (["then", "catch", "finally"])) cleanup[name] = promise[name].bind(promise);
  cleanup.isSkeinReload = true; // isPromise reads this, so that no channel waits for a reload
  return cleanup;
}
