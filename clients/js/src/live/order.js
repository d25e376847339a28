// How a list compares ids, versions and the fields of its items.

/** @typedef {number | bigint} Numeric */

/**
 * numericOf returns a value as a number, or undefined if it is none. It also reads strings, because database drivers
 * return large numbers, or all numbers, that way.
 * @type {(value: unknown) => Numeric | undefined}
 */
export function numericOf(value) {
  if (typeof value === "bigint" || (typeof value === "number" && Number.isFinite(value))) return value;
  if (typeof value !== "string" || !/^-?\d+(\.\d+)?$/.test(value)) return undefined;

  // A number would round a large integer, so that two ids could become equal.
  return value.includes(".") || Number.isSafeInteger(Number(value)) ? Number(value) : BigInt(value);
}

/** @type {(value: unknown) => boolean} */
const isMissing = (value) => value === null || value === undefined;

/** @type {(a: any, b: any) => number} */
const ascending = (a, b) => (a < b ? -1 : Number(a > b));

/**
 * missingLast puts a value that is null or undefined after one that is not. Other pairs are a tie.
 * @type {(a: unknown, b: unknown) => number}
 */
const missingLast = (a, b) => Number(isMissing(a)) - Number(isMissing(b));

/**
 * byId sorts the ids that are numbers by their values, and puts them before the other ids. The text decides a tie, as
 * between "1" and "01".
 * @type {(a: import("./rows.js").Row, b: import("./rows.js").Row) => number}
 */
export function byId(a, b) {
  if (a.number !== undefined && b.number !== undefined) return ascending(a.number, b.number) || ascending(a.id, b.id);
  return missingLast(a.number, b.number) || ascending(a.id, b.id);
}

/**
 * byValue compares the values of a field. Numbers come before text, and a missing value comes last.
 * @type {(a: unknown, b: unknown) => number}
 */
function byValue(a, b) {
  if (isMissing(a) || isMissing(b)) return missingLast(a, b);

  const numberA = numericOf(a);
  const numberB = numericOf(b);
  return missingLast(numberA, numberB) || ascending(numberA ?? a, numberB ?? b);
}

/**
 * orderOf returns the comparison for the option sort, which is a function, or a field such as "-created_at". The id
 * decides a tie, so that all pages show the same order.
 * @type {(sort: import("../../index.js").ListOptions["sort"]) => typeof byId}
 */
export function orderOf(sort) {
  // A function such as a > b ? 1 : -1 never returns 0, and would swap equal items in each sort. Calling it in both
  // directions reveals the tie.
  if (typeof sort === "function") return (a, b) => sort(a.item, b.item) - sort(b.item, a.item) || byId(a, b);

  const field = sort?.replace(/^-/, "") ?? "id";
  const sign = sort?.startsWith("-") ? -1 : 1;
  if (field === "id") return (a, b) => sign * byId(a, b);
  return (a, b) => sign * byValue(a.item[field], b.item[field]) || byId(a, b);
}

/**
 * placeIn returns the number of elements of a sorted array that come before another one.
 * @type {<T>(sorted: T[], element: T, compare: (a: T, b: T) => number) => number}
 */
export function placeIn(sorted, element, compare) {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compare(sorted[middle], element) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
