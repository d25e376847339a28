// Functions of the application can throw, and can take forever.

export const patience = 10_000; // milliseconds

/** @type {(value: unknown) => value is PromiseLike<unknown>} */
export const isPromise = (value) => typeof Object(value).then === "function";

/** @type {(name: string, milliseconds: number) => Error} */
export const tooSlow = (name, milliseconds) => new Error(`${name} took more than ${milliseconds} ms`);

/** @type {(caller: string, options: Record<string, unknown>) => void} throws for an option that is set, but is no function */
export function checkFunctions(caller, options) {
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && value !== null && typeof value !== "function") throw new TypeError(`${caller}: ${name} must be a function`);
  }
}

/** @type {<T>(report: (error: unknown) => void, action: () => T) => T | undefined} reports an exception instead of throwing it */
export function guarded(report, action) {
  try {
    return action();
  } catch (error) {
    report(error);
    return undefined;
  }
}

/** @type {(report: (error: unknown) => void, listener: () => unknown) => void} also reports a promise that rejects */
export function callListener(report, listener) {
  const result = guarded(report, listener);
  if (isPromise(result)) result.then(null, report);
}

/** @type {(error: unknown) => void} A gap is no fault of the page. */
const logError = (error) => console[Object(error).name === "GapError" ? "warn" : "error"](error);

/**
 * reporter returns a function that passes an error to the application, and never throws. Its
 * callers have work left, such as the next attempt.
 * @param {((error: unknown) => void) | undefined} onError
 * @returns {(error: unknown) => void}
 */
export function reporter(onError) {
  return (error) => callListener(logError, () => (onError ?? logError)(error));
}

/** @type {<T>(report: (error: unknown) => void, name: string, result: Promise<T>) => Promise<T>} keeps waiting after its report */
export function reportIfSlow(report, name, result) {
  const timer = setTimeout(() => report(tooSlow(name, patience)), patience);
  return result.finally(() => clearTimeout(timer));
}

/**
 * within rejects if a function of the application has no result in time.
 * @template T
 * @param {number} milliseconds
 * @param {string} name of the function in the error
 * @param {T | Promise<T>} result
 * @returns {Promise<T>}
 */
export async function within(milliseconds, name, result) {
  let timer;
  /** @type {Promise<never>} */
  const late = new Promise((_, reject) => {
    timer = setTimeout(reject, milliseconds, tooSlow(name, milliseconds));
  });
  try {
    return await Promise.race([result, late]);
  } finally {
    clearTimeout(timer);
  }
}
