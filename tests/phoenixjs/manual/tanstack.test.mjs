// The recipe for TanStack Query in docs/react.md, with an infinite query, a scripted edge and a mocked clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { InfiniteQueryObserver, QueryClient } from "@tanstack/query-core";
import { Site } from "../../../clients/js/src/testing/scripted-query.mjs";
import { blocks, evaluate } from "../lib/blocks.mjs";

const recipe = blocks("docs/react.md", "js").find((code) => code.includes("queryClient"));

// The data changes at 1,000 ms, its refetch is due at 1,600 ms, and each request takes a second.
for (const clicks of [[0], [900], [1500], [1700], [2500], [1700, 3000, 4500, 6000]]) {
  test(`a change and further pages all arrive if the user loads more at ${clicks} ms`, async (t) => {
    t.mock.method(Math, "random", () => 0.5);
    const site = Object.assign(new Site(t), { latency: 1000 });
    const queryClient = new QueryClient({ defaultOptions: { queries: { gcTime: Infinity } } });
    const observer = new InfiniteQueryObserver(queryClient, {
      queryKey: ["project", 1, "tasks"],
      queryFn: ({ signal }) => site.load(signal),
      initialPageParam: 0,
      getNextPageParam: (last, all) => all.length,
    });
    t.after(observer.subscribe(() => {}));
    const { live } = evaluate(recipe, { client: site.client, queryClient }, "live");
    await site.pass(3000);

    setTimeout(() => site.change(2), 1000);
    for (const time of clicks) setTimeout(() => observer.fetchNextPage(), time);
    await site.pass(20_000);
    assert.deepEqual(observer.getCurrentResult().data.pages, Array(1 + clicks.length).fill(2));
    assert.equal(live.status, "current");
  });
}
