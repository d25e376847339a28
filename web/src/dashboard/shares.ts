// The colours and the targets of edges, on which the charts and the table of edges must agree.

import { count } from "./format";
import type { Edge, Overview } from "./proto";

/** colours is the number of colours for edges. None is red or amber, which are for problems. */
export const colours = 6;

/** namedColours has the numbers of the colours that a group can be named after. */
const namedColours = new Map([["blue", 0], ["green", 4]]);

/**
 * colour returns the class with the colour of an edge; "" if the list does not have the edge. If the list has several
 * groups, the edges of each group share a colour.
 */
export function colour(edges: Pick<Edge, "id" | "group">[], id: string): string {
  const index = edges.findIndex((edge) => edge.id === id);
  if (index < 0) return "";

  const groups = [...new Set(edges.map(({ group = "" }) => group))].sort();
  if (groups.length === 1) return `t${index % colours}`;

  const { group = "" } = edges[index] ?? {};
  const others = groups.filter((name) => !namedColours.has(name));
  const free = [1, 2, 3, 5];
  return `t${namedColours.get(group) ?? free[others.indexOf(group) % free.length]}`;
}

/**
 * heldGroups returns the two groups of a canary or a paused rollout. Their targets mean nothing: the planner gives one
 * group all clients, but does not move them there.
 */
export function heldGroups({ rebalancing }: Overview): string[] {
  const { from = "", to = "", paused } = rebalancing?.overrides?.rollout ?? {};
  return paused ? [from, to] : [];
}

/** targets returns the different targets of the edges that accept clients, the lowest first. */
export function targets(edges: Edge[]): number[] {
  const accepting = edges.filter(({ gone, state }) => !gone && state !== "EDGE_STATE_DRAINING");
  return [...new Set(accepting.map(({ target = 0 }) => target))].sort((a, b) => a - b);
}

/** commonTarget returns the target of equal edges, such as "150 or 151"; "" if their shares differ. */
export function commonTarget(edges: Edge[]): string {
  const all = targets(edges);
  return Math.max(...all) - Math.min(...all) <= 1 ? all.map(count).join(" or ") : "";
}
