// A page hides its data when the route refuses it, so no later problem may take that status out of its error.

/**
 * isRefusal is true for a status such as 404, which says nothing about the app's health.
 * @type {(error: unknown) => boolean}
 */
export function isRefusal(error) {
  const { status } = Object(error);
  return Number(status) >= 400 && Number(status) < 500 && status !== 408 && status !== 429;
}

/** @type {(error: unknown) => boolean} */
const deniesData = (error) => [403, 404, 410].includes(Object(error).status);

/**
 * refusalAfter returns the refusal that stands after another failed load, or null. A status such as 401 does not
 * replace one that denies the data itself.
 * @type {(earlier: unknown, error: unknown) => unknown}
 */
export function refusalAfter(earlier, error) {
  if (deniesData(error)) return error;
  if (deniesData(earlier)) return earlier;
  return isRefusal(error) ? error : earlier;
}
