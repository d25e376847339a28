/**
 * soon runs an action in a microtask: after the code that is running now, but before any timer or event.
 * @type {(action: () => unknown) => void}
 */
export function soon(action) {
  void Promise.resolve().then(action);
}

/**
 * batched returns a function that runs an action soon. All calls before the action begins share that one run.
 * @type {(action: () => void) => () => void}
 */
export function batched(action) {
  let isPlanned = false;
  return () => {
    if (isPlanned) return;

    isPlanned = true;
    soon(() => {
      isPlanned = false;
      action();
    });
  };
}
