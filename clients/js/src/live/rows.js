import { failure } from "../base/request.js";
import { numericOf, placeIn } from "./order.js";

/**
 * @typedef {object} Row is what a list knows about one id
 * @property {string} id
 * @property {import("./order.js").Numeric} [number] is the id as a number, if it is numeric
 * @property {import("./order.js").Numeric} [version] is the highest known version of the item
 * @property {any} item is null if the item is deleted
 * @property {number} [putNumber] is the value of Rows.puts after the row was applied, so later rows have higher ones
 * @property {number} [deletedAt] is when the message with its deletion arrived
 * @property {boolean} undated says whether the row is a deletion that came without a version
 */

/** @typedef {{ index: number, row?: Row }} Edit inserts a row before an index, or else removes what is there */

// After a load, a list remembers at most this many of the ids that the load lacks.
const maxDeletions = 10_000;
// Messages can add at least this many rows to those of a load, before the list loads again.
const minGrowth = 10_000;

/**
 * Database drivers write false in these ways.
 * @type {unknown[]}
 */
const falseTexts = ["0", "f", "false"];

/**
 * rowOf returns the row of an item. It throws for an invalid id or version, with the source in the error's text.
 * @type {(item: any, source: string) => Row}
 */
export function rowOf(item, source) {
  const { id, version = null, deleted } = Object(item);
  const number = numericOf(id);
  const isText = typeof id === "string" && id !== "";
  if (!isText && number === undefined) {
    throw failure(`${source}: an item has no id; give each item the field "id", with a string or a number`);
  }
  if (typeof id === "number" && Math.abs(id) > Number.MAX_SAFE_INTEGER) {
    throw failure(`${source}: the id ${id} is too large for a number of JavaScript; send it as a string`);
  }
  if (version !== null && numericOf(version) === undefined) {
    throw failure(`${source}: the version of item ${id} is not a number`);
  }

  const isDeleted = Boolean(deleted) && !falseTexts.includes(deleted);
  const undated = isDeleted && version === null;
  return { id: String(id), number, version: numericOf(version), item: isDeleted ? null : item, undated };
}

/**
 * Rows holds what a list knows about each id: its item, or its deletion, which keeps a late message from bringing the
 * item back. Messages change it through put, and loads through replace.
 *
 * Invariants:
 * - all has one row for each id. A row without an item is a deletion.
 * - A message never replaces a row that has a higher version.
 * - Sorting is lazy. Each row with an item is in sorted or in added, and sort merges the two. Until then, sorted also
 *   has the rows in replaced.
 */
export class Rows {
  constructor() {
    /**
     * The rows by their ids. The latest change is last.
     * @type {Map<string, Row>}
     */
    this.all = new Map();
    /** The number of rows above which the list needs a load. */
    this.capacity = minGrowth;
    /**
     * The result of the latest sort.
     * @type {Row[]}
     */
    this.sorted = [];
    /**
     * The item of each row in sorted.
     * @type {object[]}
     */
    this.items = [];
    /**
     * The rows of sorted that later ones have replaced.
     * @type {Set<Row>}
     */
    this.replaced = new Set();
    /**
     * The rows that were added since the latest sort.
     * @type {Set<Row>}
     */
    this.added = new Set();
    /** Whether an item has changed since the latest sort. */
    this.changed = false;
    /** The number of rows that are not deleted. */
    this.count = 0;
    /** The number of changes so far. */
    this.puts = 0;
  }

  /**
   * Whether the rows have outgrown their bound. Only a load can tell which of them are still needed.
   * @returns {boolean}
   */
  get isFull() {
    return this.all.size > this.capacity;
  }

  /**
   * isAmbiguous reports whether a row has a newer version of an item that was deleted without a version. Only the
   * backend knows whether that change came before the deletion or after it.
   * @type {(row: Row) => boolean}
   */
  isAmbiguous(row) {
    const known = this.all.get(row.id);
    return Boolean(known?.undated && row.item && row.version !== undefined && !isOutdated(row, known));
  }

  /**
   * isOverruled reports whether put ignores the row, because its item has a higher version.
   * @type {(row: Row) => boolean}
   */
  isOverruled(row) {
    const known = this.all.get(row.id);
    return Boolean(known?.item && isOutdated(row, known));
  }

  /**
   * put applies a row, unless it is outdated. A row without a version keeps the known one.
   * @type {(row: Row) => void}
   */
  put(row) {
    const known = this.all.get(row.id);
    if (known && isOutdated(row, known)) return;

    this.changed ||= Boolean(row.item || known?.item);
    if (row.item) this.count++;
    if (known?.item) this.count--;

    if (known) {
      row.version ??= known.version;
      const wasUnsorted = this.added.delete(known);
      if (known.item && !wasUnsorted) this.replaced.add(known);
      this.all.delete(row.id); // so that the new row comes last
    }

    row.putNumber = ++this.puts;
    this.all.set(row.id, row);
    if (row.item) this.added.add(row);
  }

  /**
   * replace takes the rows of a load. The load began after all earlier messages, so it also wins against higher
   * versions, as after the restore of a backup. An item that the load lacks counts as deleted.
   * @type {(rows: Row[]) => void}
   */
  replace(rows) {
    const shown = new Set(rows.filter(({ item }) => item).map(({ id }) => id));
    const lacking = [...this.all.values()].filter(({ id }) => !shown.has(id));

    // Only the end of this list is remembered, so the known deletions come last. The other ids may merely have dropped
    // out of a route that returns only the newest items.
    const deletions = [...lacking.filter(({ item }) => item), ...lacking.filter(({ item }) => !item)];
    this.all = new Map(deletions.slice(-maxDeletions).map((row) => [row.id, { ...row, item: null }]));
    this.sorted = [];
    this.items = [];
    this.replaced = new Set();
    this.added = new Set();
    this.changed = true;
    this.count = 0;

    for (const row of rows) this.put(row);
    this.capacity = this.all.size + Math.max(minGrowth, rows.length);
  }

  /**
   * takeChangesAfter removes and returns the rows that were put after a number of puts, or deleted after a time.
   * A load may lack these changes, so replace must not see them.
   * @type {(puts: number, time: number) => Row[]}
   */
  takeChangesAfter(puts, time) {
    const changes = [...this.all.values()].filter(({ putNumber = 0, deletedAt = -Infinity }) => {
      return putNumber > puts || deletedAt > time;
    });
    for (const { id } of changes) this.all.delete(id);
    return changes;
  }

  /**
   * restore puts the result of takeChangesAfter on top of the load.
   * @type {(changes: Row[]) => void}
   */
  restore(changes) {
    for (const row of changes) {
      // An undated deletion has only inherited its version. It drops that version, so that it wins against the load.
      this.put(row.undated && this.all.has(row.id) ? { ...row, version: undefined } : row);
    }
  }

  /**
   * sort brings sorted and items up to date. The option anew is for a new order, in which the old rows must be sorted
   * too. It throws if compare does.
   * @type {(compare: (a: Row, b: Row) => number, options: { anew: boolean }) => void}
   */
  sort(compare, { anew }) {
    if (anew) {
      const kept = this.sorted.filter((row) => !this.replaced.has(row));
      this.sorted = [...kept, ...this.added].sort(compare);
      this.items = this.sorted.map(({ item }) => item);
    } else {
      // These steps read few items, because that would take most of the time of a change in a long list.
      this.edit(this.removals());
      this.edit([...this.added].sort(compare).map((row) => ({ index: placeIn(this.sorted, row, compare), row })));
    }

    this.replaced = new Set();
    this.added = new Set();
    this.changed = false;
  }

  /**
   * removals finds the replaced rows in sorted. It compares no items, because the application's sort function may no
   * longer know them.
   * @type {() => Edit[]}
   */
  removals() {
    const edits = [];
    for (let index = this.sorted.length - 1; index >= 0 && edits.length < this.replaced.size; index--) {
      if (this.replaced.has(this.sorted[index])) edits.push({ index });
    }
    return edits;
  }

  /** @type {(edits: Edit[]) => void} */
  edit(edits) {
    if (edits.length === 0) return;

    edits.sort((a, b) => a.index - b.index);
    this.sorted = edited(this.sorted, edits, (row) => row);
    this.items = edited(this.items, edits, ({ item }) => item);
  }
}

/**
 * edited returns a copy of an array with edits, which are in the order of their indexes.
 * @type {<T>(array: T[], edits: Edit[], elementOf: (row: Row) => T) => T[]}
 */
function edited(array, edits, elementOf) {
  const result = array.slice(0, edits[0].index);
  let next = result.length;
  for (const { index, row } of edits) {
    while (next < index) result.push(array[next++]);
    if (row) result.push(elementOf(row));
    else next++;
  }
  return result.concat(array.slice(next));
}

/**
 * isOutdated reports whether a row loses against the known one. The higher version wins. With equal versions, a known
 * deletion wins. In all other cases, the later row does.
 * @type {(row: Row, known: Row) => boolean}
 */
function isOutdated({ version }, known) {
  if (version === undefined || known.version === undefined) return false;
  return known.item ? version < known.version : version <= known.version;
}
