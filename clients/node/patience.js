// The option failureTimeout. It follows the same rules as failure_timeout in the fleet (internal/failure).

import { inspect } from "node:util";

const DEFAULT = 3000; // milliseconds; also the minimum
const MAX = 20_000;

/**
 * extraPatience returns the milliseconds that the option adds to each wait for a silent router.
 * @param {unknown} failureTimeout
 * @returns {number}
 */
export function extraPatience(failureTimeout) {
  const value = failureTimeout ?? DEFAULT;
  if (typeof value === "number" && value >= DEFAULT && value <= MAX) return Math.round(value - DEFAULT);

  throw new TypeError(
    `failureTimeout must be a number from ${DEFAULT} to ${MAX}, got ${inspect(value)}; ` +
      "set it to failure_timeout of the fleet, in milliseconds",
  );
}
