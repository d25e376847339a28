// The table of edges. Bars show their clients, and a line the target. While clients move,
// threads connect the edges that lose clients with those that receive them.

import { el, svg, type Child } from "../dom";
import { count, difference, latency, minute, missing, percent } from "./format";
import type { Edge, Overview } from "./proto";
import { colour, commonTarget, heldGroups } from "./shares";
import { act, show } from "./show";

const foldAbove = 12; // edges; above this number, only edges that differ are listed
const maxThreads = 8;
const headroom = 1.3; // space for the threads at the end of the bars

interface Flow {
  from: string;
  to: string;
}

/** Edges shows the table. */
export class Edges {
  readonly element = el("div", { class: "edges" });
  private readonly box = el("div", { class: "edge-table" });
  private readonly threads = svg("svg", { class: "threads", "aria-hidden": "true" });
  private readonly beads = el("div", { class: "beads", "aria-hidden": "true" });
  private readonly still = matchMedia("(prefers-reduced-motion: reduce)");
  private overview: Overview | null = null;
  private open = false;
  private explainsDash = false; // stays true, so that the page does not jump with each quiet second

  constructor() {
    this.element.append(this.box, this.threads, this.beads);
    this.box.addEventListener("click", (event) => {
      if (!(event.target as Element).closest("[data-fold]")) return;
      this.open = !this.open;
      if (this.overview) this.update(this.overview);
    });
  }

  /** update shows the edges of an overview. */
  update(overview: Overview): void {
    this.overview = overview;
    const edges = overview.edges ?? [];
    const drains = new Set(overview.rebalancing?.overrides?.drains?.map(({ edge }) => edge));
    const planned = Boolean(overview.rebalancing?.phase); // otherwise the targets are unknown
    const differs = edges.filter((edge) => needsAttention(edge, overview) || drains.has(edge.id));
    const folded = edges.length > foldAbove ? edges.length - differs.length : 0;
    const shown = !folded ? edges : this.open ? [...differs, ...edges.filter((edge) => !differs.includes(edge))] : differs;
    const top = headroom * Math.max(1, ...edges.flatMap((edge) => [edge.connections ?? 0, targetOf(edge, overview) ?? 0]));
    const held = heldGroups(overview);
    const explanation = held.length > 0
      ? el("span", { class: "medium" }, `No targets for ${held.join(" and ")} until the rollout continues`)
      : el("span", { class: "medium target-key" },
        ["Clients that each edge should have", planned ? commonTarget(edges) : missing].filter(Boolean).join(": "));
    const moving = ["PHASE_MOVING", "PHASE_DRAINING", "PHASE_WEIGHTING"].includes(overview.rebalancing?.phase ?? "");
    const grouped = edges.some(({ group }) => group);
    this.explainsDash ||= shown.some(({ gone, deliveryP99Ms }) => !gone && !deliveryP99Ms);
    show(this.box,
      el("table", {},
        el("caption", { class: "hidden" }, "Edges"),
        el("thead", {}, el("tr", {}, el("th", { scope: "col" }, "Edge"), grouped && el("th", { scope: "col" }, "Group"), el("th", { scope: "col", class: "bars" }, explanation),
          ...[["Clients", ""], ["Off target", "medium"], ["99\u00a0% delivered\u00a0in", ""], ["CPU", "wide"], ["Balancer weight", "wide"]].map(([name, kind]) => el("th", { scope: "col", class: `number ${kind}` }, name)),
          el("th", {}, el("span", { class: "hidden" }, "Action")))),
        el("tbody", {}, ...(shown.length ? shown.map((edge) => row(edge, top, overview, { moving, planned, grouped })) : [emptyRow()]))),
      folded > 0 && el("button", { type: "button", class: "link fold", "data-fold": "", "aria-expanded": String(this.open) },
        this.open ? "Show only edges that need attention" : `${count(folded)} more${held.length > 0 ? "" : ", each within 2 % of its target"}`),
      this.explainsDash && el("p", { class: "more" }, "An edge has no delivery time in a second in which it delivers no published message."));

    // A running canary moves its few clients towards the targets.
    const canaryRuns = overview.rebalancing?.rollout?.stage === "ROLLOUT_STAGE_RUNNING";
    const movable = shown.filter((edge) => canaryRuns || targetOf(edge, overview) !== null);
    this.drawThreads(moving ? flows(movable) : []);
  }

  private drawThreads(flows: Flow[]): void {
    const origin = this.element.getBoundingClientRect();
    const place = (id: string) => {
      const bar = this.box.querySelector(`tr[data-key="${CSS.escape(id)}"] .fill`)?.getBoundingClientRect();
      return { x: (bar?.right ?? 0) - origin.left, y: (bar?.top ?? 0) + (bar?.height ?? 0) / 2 - origin.top };
    };
    const right = (this.box.querySelector(".bars")?.getBoundingClientRect().right ?? 0) - origin.left - 4;
    const curves = flows.map(({ from, to }, i) => {
      const [a, b] = [place(from), place(to)];
      const end = { x: b.x, y: b.y + (i - (flows.length - 1) / 2) * 3 }; // threads to one edge stay apart
      const reach = Math.min(right, Math.max(a.x, b.x) + 46 + 7 * i);
      return [a, { x: reach, y: a.y }, { x: reach, y: end.y }, end] as const;
    });
    const colours = flows.map(({ from }) => colour(this.overview?.edges ?? [], from));
    show(this.threads, ...curves.map(([a, b, c, d], i) => svg("path", { d: `M${a.x} ${a.y}C${b.x} ${b.y} ${c.x} ${c.y} ${d.x} ${d.y}`, class: `thread ${colours[i]}` })));
    const beads = this.still.matches ? [] : curves.flatMap((curve, i) => Array.from({ length: beadsPerThread }, () => ({ curve, kind: `bead ${colours[i]}` })));
    show(this.beads, ...beads.map(({ kind }) => el("i", { class: kind })));
    beads.forEach(({ curve }, i) => run(this.beads.children[i], curve, i));
  }
}

type Curve = readonly [Point, Point, Point, Point]; // a cubic Bézier curve

interface Point {
  x: number;
  y: number;
}

const beadsPerThread = 3;
const beadTime = 1800; // milliseconds along a thread
const stops = 16;

// run moves a bead along a curve. Browsers animate transforms without work for the page, but not
// positions inside an SVG image.
function run(bead: Element | undefined, curve: Curve, number: number): void {
  const frames = Array.from({ length: stops + 1 }, (_, i) => {
    const t = i / stops;
    const weights = [(1 - t) ** 3, 3 * t * (1 - t) ** 2, 3 * t ** 2 * (1 - t), t ** 3];
    const at = (axis: "x" | "y") => curve.reduce((sum, point, n) => sum + point[axis] * (weights[n] ?? 0), 0).toFixed(1);
    return { transform: `translate(${at("x")}px, ${at("y")}px)` };
  });
  const running = bead?.getAnimations()[0]?.effect;
  if (running instanceof KeyframeEffect) running.setKeyframes(frames);
  else bead?.animate(frames, { duration: beadTime, iterations: Infinity, iterationStart: (number * 0.37) % 1 });
}

/** flows pairs edges that have too many clients with edges that have too few. */
function flows(edges: Edge[]): Flow[] {
  const off = ({ connections = 0, target = 0 }: Edge) => connections - target;
  const enough = (edge: Edge) => Math.abs(off(edge)) > Math.max(1, 0.01 * (edge.target ?? 0));
  const active = edges.filter((edge) => !edge.gone && enough(edge));
  const from = active.filter((edge) => off(edge) > 0).slice(0, maxThreads);
  const to = active.filter((edge) => off(edge) < 0).slice(0, maxThreads);
  if (from.length === 0 || to.length === 0) return [];
  return Array.from({ length: Math.max(from.length, to.length) }, (_, i) => ({ from: from[i % from.length]?.id ?? "", to: to[i % to.length]?.id ?? "" }));
}

// targetOf returns null while a canary or a paused rollout holds the group of the edge.
function targetOf({ group, target = 0 }: Edge, overview: Overview): number | null {
  return heldGroups(overview).includes(group || "blue") ? null : target;
}

function needsAttention(edge: Edge, overview: Overview): boolean {
  const { late, gone, state, connections = 0 } = edge;
  const target = targetOf(edge, overview) ?? connections;
  return Boolean(late || gone) || state !== "EDGE_STATE_READY" || Math.abs(connections - target) > Math.max(2, 0.02 * target);
}

function isDrained({ id }: Edge, { rebalancing }: Overview): boolean {
  return rebalancing?.overrides?.drains?.some(({ edge }) => edge === id) ?? false;
}

/** drainButton offers to drain an edge or to undo that, if either is possible now. */
export function drainButton(edge: Edge, overview: Overview, kind = "link"): Child {
  if (edge.gone) return null;
  if (isDrained(edge, overview)) return act(kind === "link" ? "Undo…" : "Undo the drain…", { action: "undrain", edge: edge.id }, kind);
  const possible = edge.state !== "EDGE_STATE_DRAINING" && (overview.edges?.length ?? 0) > 1;
  return possible && act("Drain…", { action: "drain", edge: edge.id }, kind);
}

function row(edge: Edge, top: number, overview: Overview, { moving, planned, grouped }: Record<string, boolean>): HTMLElement {
  const { id, connections = 0, state } = edge;
  const target = targetOf(edge, overview);
  const draining = isDrained(edge, overview) || state === "EDGE_STATE_DRAINING";
  const drain = connections > 0 ? "draining" : "drained";
  const note = edge.gone ? `no reports since ${minute(edge.gone)}` : edge.late ? "late" : draining ? drain : state === "EDGE_STATE_STARTING" ? "starting" : "";
  const growing = moving && !draining && connections < 0.98 * (target ?? 0);
  const number = (kind: string, ...content: Child[]) => el("td", { class: `number ${kind}` }, ...content);
  return el("tr", { "data-key": id, class: edge.gone ? "gone" : "" },
    el("th", { scope: "row" }, el("button", { type: "button", class: "id", "data-process": id }, id), note && " ", note && el("span", { class: edge.late || edge.gone ? "bad" : "soft" }, note)),
    grouped && el("td", { class: "group" }, edge.group || el("span", { class: "soft" }, "none")),
    el("td", { class: "bars" }, bar(connections / top, target === null ? null : target / top, edge.late ? "late" : growing ? "growing" : "")),
    number("clients", edge.gone ? "–" : count(connections)),
    number("medium", edge.gone || draining ? "" : planned && target !== null ? difference(connections - target) : missing),
    number(edge.late ? "bad" : "", latency(edge.deliveryP99Ms)),
    number("wide", edge.gone ? "" : percent(edge.cpu)),
    number("wide", edge.gone ? "" : draining ? "drain" : percent((edge.weight ?? 0) / 100)),
    el("td", { class: "action" }, drainButton(edge, overview)));
}

function emptyRow(): HTMLElement {
  return el("tr", { "data-key": "" }, ...["–", "", "–", "–", "–", "–", "–", ""].map((text, i) => el("td", { class: ["", "bars", "number", "number medium", "number", "number wide", "number wide", ""][i] }, text)));
}

function bar(share: number, target: number | null, kind: string): SVGSVGElement {
  const width = (value: number) => `${(100 * value).toFixed(2)}%`;
  return svg("svg", { class: "bar-plane", "aria-hidden": "true" },
    svg("rect", { class: `fill ${kind}`, y: 9, height: 15, width: width(share) }),
    kind && svg("rect", { class: `pattern ${kind}`, y: 9, height: 15, width: width(share) }),
    target !== null && svg("line", { class: "target", x1: width(target), x2: width(target), y1: 0, y2: 33 }));
}
