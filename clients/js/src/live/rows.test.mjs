import assert from "node:assert/strict";
import { test } from "node:test";
import { orderOf } from "./order.js";
import { Rows, rowOf } from "./rows.js";

const byRank = orderOf("rank");

function rowsOf(items) {
  const rows = new Rows();
  rows.replace(items.map((item) => rowOf(item, "test")));
  rows.sort(byRank, { anew: false });
  return rows;
}

test("a change in a long list reads few of its rows", () => {
  const rows = rowsOf(Array.from({ length: 4096 }, (_, id) => ({ id, rank: id })));
  const read = new Set();
  for (const row of rows.sorted) {
    const { item } = row;
    Object.defineProperty(row, "item", { get: () => (read.add(row), item) });
  }

  rows.put(rowOf({ id: 7, rank: 3000.5 }, "test"));
  rows.sort(byRank, { anew: false });
  assert.ok(read.size <= 13, `read ${read.size} rows, want at most those of a binary search`);
  assert.deepEqual([rows.items.length, rows.items[7].id, rows.items[3000].id], [4096, 8, 7]);
});

test("an item that the application has modified gets its place from the next message", () => {
  for (const id of [0, 1, 2, 3, 4, 5, 6]) {
    const items = Array.from({ length: 8 }, (_, i) => ({ id: i, rank: i }));
    const rows = rowsOf(items);
    items[id].rank = 99;

    rows.put(rowOf({ id, rank: 99 }, "test"));
    rows.sort(byRank, { anew: false });
    const others = items.map((item) => item.id).filter((other) => other !== id);
    assert.deepEqual(rows.items.map((item) => item.id), [...others, id]);
  }
});

test("the application's sort function never receives a deleted or replaced item", () => {
  const items = Array.from({ length: 8 }, (_, id) => ({ id, rank: id }));
  const rows = rowsOf(items);
  const replacement = { id: 5, rank: -1 };
  rows.put(rowOf({ id: 4, deleted: true }, "test"));
  rows.put(rowOf(replacement, "test"));

  const known = new Map([...items, replacement].map((item) => [item, item]));
  known.delete(items[4]);
  known.delete(items[5]);
  rows.sort(orderOf((a, b) => known.get(a).rank - known.get(b).rank), { anew: false });
  assert.deepEqual(rows.items.map((item) => item.id), [5, 0, 1, 2, 3, 6, 7]);
});
