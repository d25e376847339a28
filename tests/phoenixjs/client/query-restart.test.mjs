// A query during a rolling restart of real edges and routers.

import assert from "node:assert/strict";
import { test } from "node:test";
import WebSocket from "ws";
import { SkeinClient } from "../../../clients/js/index.js";
import { Fleet } from "../lib/fleet.mjs";
import { eventually } from "../lib/wait.mjs";

test("a rolling restart causes no load, and the next change causes one", async (t) => {
  const config = '{namespaces: [{topics: "project:*", join: open, push: deny, history: {size: 100}}]}';
  const fleet = new Fleet({ routers: 2, presence: 0, edges: 1, config });
  t.after(() => fleet.stop());
  await fleet.start();
  const client = new SkeinClient(fleet.edges[0].socket, { transport: WebSocket });
  t.after(() => client.close());
  client.connect();
  let loads = 0;
  const query = client.query(["project:1", "project:2"], { load: () => ++loads, refresh: Infinity });
  const isCurrent = () => query.status === "current";
  await eventually("the query is current", isCurrent);
  const before = loads; // a slow join causes a second load

  for (const process of [...fleet.routers, ...fleet.edges]) {
    await process.restart();
    await eventually(`the query is current after the restart of ${process.id}`, isCurrent);
  }
  assert.equal(loads, before);
  await fleet.publish("project:2", "changed", {});
  await eventually("the query has loaded", () => query.data === before + 1 && isCurrent());
});
