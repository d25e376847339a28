// Functions of the application can throw, and can take forever.

export const usualTimeLimit = 10_000; // milliseconds

/**
 * isPromise reports whether the application wants the client to wait. The result of reload does not count, or a
 * listener such as () => query.reload() would hold all later messages of its channel.
 * @param {unknown} value
 * @returns {value is PromiseLike<unknown>}
 */
export const isPromise = (value) => typeof Object(value).then === "function" && !Object(value).isSkeinReload;

/** @type {(name: string, milliseconds: number) => Error} */
export const tooSlow = (name, milliseconds) => new Error(`${name} took more than ${milliseconds} ms`);

/**
 * describeThrown returns a text for any value that a function can throw.
 * @type {(value: unknown) => string}
 */
export function describeThrown(value) {
  try {
    return String(value);
  } catch {
    return "unknown error"; // such as an object without a prototype
  }
}

/**
 * checkFunctions throws for an option that is set, but is no function.
 * @type {(caller: string, options: Record<string, unknown>) => void}
 */
export function checkFunctions(caller, options) {
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && value !== null && typeof value !== "function") {
      throw new TypeError(`${caller}: ${name} must be a function`);
    }
  }
}

/**
 * guarded runs an action, and reports its exception instead of throwing it.
 * @type {<T>(report: (error: unknown) => void, action: () => T) => T | undefined}
 */
export function guarded(report, action) {
  try {
    return action();
  } catch (error) {
    report(error);
    return undefined;
  }
}

/**
 * callListener is like guarded, but also reports a promise that rejects.
 * @type {(report: (error: unknown) => void, listener: () => unknown) => void}
 */
export function callListener(report, listener) {
  const result = guarded(report, listener);
  if (isPromise(result)) result.then(null, report);
}

/**
 * A gap is no fault of the page, so it is only a warning.
 * @type {(error: unknown) => void}
 */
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

/**
 * reportIfSlow reports a result that takes too long, and keeps waiting for it.
 * @type {<T>(report: (error: unknown) => void, name: string, result: Promise<T>) => Promise<T>}
 */
export function reportIfSlow(report, name, result) {
  const timer = setTimeout(() => report(tooSlow(name, usualTimeLimit)), usualTimeLimit);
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
