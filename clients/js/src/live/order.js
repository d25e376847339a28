// How a list compares ids, versions and the fields of its items.

/** @typedef {number | bigint} Numeric */

/**
 * Database drivers return large or all numbers as strings.
 * @type {(value: unknown) => Numeric | undefined}
 */
export function numericOf(value) {
  if (typeof value === "bigint" || (typeof value === "number" && Number.isFinite(value))) return value;
  if (typeof value !== "string" || !/^-?\d+(\.\d+)?$/.test(value)) return undefined;
  return value.includes(".") || Number.isSafeInteger(Number(value)) ? Number(value) : BigInt(value);
}

/** @type {(a: any, b: any) => number} */
const ascending = (a, b) => (a < b ? -1 : Number(a > b));

/**
 * byId puts numbers before other ids.
 * @type {(a: import("./rows.js").Row, b: import("./rows.js").Row) => number}
 */
export function byId(a, b) {
  if (a.number !== undefined && b.number !== undefined) return ascending(a.number, b.number) || ascending(a.id, b.id);
  return Number(a.number === undefined) - Number(b.number === undefined) || ascending(a.id, b.id);
}

/**
 * Numbers come before text, and a missing value comes last.
 * @type {(a: unknown, b: unknown) => number}
 */
function byValue(a, b) {
  const [lacksA, lacksB] = [a === null || a === undefined, b === null || b === undefined];
  if (lacksA || lacksB) return Number(lacksA) - Number(lacksB);
  const [x, y] = [numericOf(a), numericOf(b)];
  return Number(x === undefined) - Number(y === undefined) || ascending(x ?? a, y ?? b);
}

/** @type {(sort: import("../../index.js").ListOptions["sort"]) => typeof byId} */
export function orderOf(sort) {
  // a > b ? 1 : -1 never returns 0, and would swap equal items in each sort. Asking twice finds a tie.
  if (typeof sort === "function") return (a, b) => sort(a.item, b.item) - sort(b.item, a.item) || byId(a, b);
  const field = sort?.replace(/^-/, "") ?? "id";
  const sign = sort?.startsWith("-") ? -1 : 1;
  if (field === "id") return (a, b) => sign * byId(a, b);
  return (a, b) => sign * byValue(a.item[field], b.item[field]) || byId(a, b);
}

/**
 * merged inserts elements into a sorted array. It never compares two of the sorted ones.
 * @type {<T>(sorted: T[], added: T[], compare: (a: T, b: T) => number) => T[]}
 */
export function merged(sorted, added, compare) {
  const result = [];
  let next = 0;
  for (const element of [...added].sort(compare)) {
    let [low, high] = [next, sorted.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compare(sorted[middle], element) < 0) low = middle + 1;
      else high = middle;
    }
    while (next < low) result.push(sorted[next++]);
    result.push(element);
  }
  return result.concat(sorted.slice(next));
}
