/**
 * soon runs an action in a microtask: after the code that is running now, but before any timer or event.
 * @type {(action: () => unknown) => void}
 */
export function soon(action) {
  void Promise.resolve().then(action);
}
