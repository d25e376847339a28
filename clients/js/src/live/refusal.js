// A refusal is a response of the application's route, such as 403 or 404. A page hides its data when it sees such a
// status, so the status must stay in the error until a load succeeds, whatever else fails meanwhile.

/**
 * isRefusal reports whether an error has a 4xx status. The statuses 408 and 429 do not count, because they are signs of
 * an overloaded app.
 * @type {(error: unknown) => boolean}
 */
export function isRefusal(error) {
  const { status } = Object(error);
  return Number(status) >= 400 && Number(status) < 500 && status !== 408 && status !== 429;
}

/**
 * deniesData reports whether the route has said that the data is forbidden, missing or gone.
 * @type {(error: unknown) => boolean}
 */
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
