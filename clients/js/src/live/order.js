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
 * Numbers come before text, and a missing value comes last.
 * @type {(a: unknown, b: unknown) => number}
 */
function byValue(a, b) {
  if (isMissing(a) || isMissing(b)) return missingLast(a, b);

  const numberA = numericOf(a);
  const numberB = numericOf(b);
  return missingLast(numberA, numberB) || ascending(numberA ?? a, numberB ?? b);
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
    let low = next;
    let high = sorted.length;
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
