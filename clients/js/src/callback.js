// Functions of the application can throw, and can take forever.

/**
 * reporter returns a function that passes an error to the application, and never throws. Its
 * callers have work left, such as the next attempt.
 * @param {((error: unknown) => void) | undefined} onError
 * @returns {(error: unknown) => void}
 */
export function reporter(onError) {
  return (error) => {
    try {
      (onError ?? console.error)(error);
    } catch (thrown) {
      console.error(thrown);
    }
  };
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
    timer = setTimeout(reject, milliseconds, new Error(`${name} took more than ${milliseconds} ms`));
  });
  try {
    return await Promise.race([result, late]);
  } finally {
    clearTimeout(timer);
  }
}
