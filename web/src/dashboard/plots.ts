// The charts: clients, messages, connects and disconnects, rejected sockets and joins, and delivery.

import { svg } from "../dom";
import { area, bars, below, bins, label, line, measure, path, type Points, type Scale } from "./charts";
import { count, latency, missing, rate } from "./format";
import { bridged, sampled } from "./gaps";
import { select, sum, type Track } from "./history";
import type { Edge } from "./proto";
import { colour, colours, commonTarget, targets } from "./shares";

/** Key is a line of the legend. */
export interface Key {
  name: string;
  kind: string; // class of its colour
  list: number[];
  format: (value: number) => string;
}

/** Plot is a chart and its legend. */
export interface Plot {
  id: string;
  title: string;
  unit: string;
  total?: number[];
  keys: Key[];
  note?: string; // below the legend
  omitted?: string; // what did not occur, if the chart has nothing to show; "" if nothing is known
  height: number;
  draw: (scale: Scale) => SVGElement[];
}

/** View is what the charts show. */
export interface View {
  track: Track;
  times: number[]; // of all values of the track
  plan: { edges: Edge[]; until: number; held: boolean } | null; // for the chart of a rebalance; held hides targets
  edges: Edge[]; // that the fleet has now
  groups: Map<string, string | undefined>; // by the id of each edge in the track
  late: Set<string>; // ids of edges
  narrow: boolean;
  unknown: string; // why the rate of published messages is missing now
}

const alertMs = 500; // as the alert SkeinDeliverySlow
const longestName = 260; // pixels

/** plots returns the charts of a view. */
export function plots(view: View, scale: Scale): Plot[] {
  const occurs = (prefix: string) =>
    select(view.track, prefix).some(([, list]) => visible(scale, view.times, list).values.some((value) => value > 0));
  const optional = (plot: Plot, omitted: string, ...prefixes: string[]) => (prefixes.some(occurs) ? plot : { ...plot, omitted });
  const silent = view.track.lists.has("delivered") && !occurs("delivered") && !occurs("published");
  const absent = view.unknown ? "delivered messages" : "messages";
  return [
    clients(view),
    optional(messages(view), silent ? absent : "", "delivered", "published"),
    optional(connects(view), "connects or disconnects", "opened", "closed "),
    optional(rejections(view, "sockets", "Rejected sockets", socketReasons, ["origin"]), "rejected sockets", "sockets "),
    optional(rejections(view, "rejections", "Rejected joins", joinReasons, ["handler", "unavailable"]), "rejected joins", "rejections "),
    optional(delivery(view), silent || occurs("delivered") ? "" : "deliveries to clients", "p99 "),
  ];
}

// visible limits lists to the visible part.
function visible(scale: Scale, times: number[], list: number[]): Points {
  const first = Math.max(0, times.findIndex((time) => time >= scale.from));
  const after = times.findIndex((time) => time > scale.to);
  const end = after < 0 ? times.length : after;
  return { times: times.slice(first, end), values: list.slice(first, end) };
}

function grid(view: View, scale: Scale, y: number, text: string, kind = "grid"): SVGElement[] {
  const anchored = view.narrow ? label(0, y - 3, text, "tick inside") : label(-8, y + 4, text, "tick", "end");
  return [path(`M0 ${y.toFixed(1)}H${scale.width}`, kind), anchored];
}

function clients(view: View): Plot {
  const edges = select(view.track, "connections ")
    .map(([edge, list]): [string, number[]] => [edge, bridged(list, view.track.interval)])
    .sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true }));
  const zeros = sampled(view.track).map((value) => value * 0); // a fleet without edges has no clients
  const total = sum(view.track.length, [zeros, ...edges.map(([, list]) => list)]);
  const height = view.plan ? 136 : 100;
  const draw = (scale: Scale) => (view.plan ? lines(view, edges, scale, height) : stack(view, edges, total, scale, height));
  const planned = view.plan?.edges ?? [];
  const keys = planned.length > colours ? [] : edges
    .map(([name, list]) => ({ name, kind: colour(planned, name), list, format: count }))
    .filter(({ kind }) => kind);
  return { id: "clients", title: "Clients", unit: "", total, keys, height, draw };
}

function stack(view: View, edges: [string, number[]][], total: number[], scale: Scale, height: number): SVGElement[] {
  const all = visible(scale, view.times, total);
  const top = Math.max(1, ...all.values.filter((value) => !Number.isNaN(value))) * 1.04;
  const y = (value: number) => height - (value / top) * (height - 12);
  const labels: SVGElement[] = [];
  const onlyGroup = view.edges[0]?.group; // for an edge whose group the timeline does not know
  const former = edges
    .map(([id]) => ({ id, group: view.groups.get(id) ?? onlyGroup }))
    .filter(({ id }) => !colour(view.edges, id));
  const coloured = [...view.edges, ...former];
  let lower = all.values.map((value) => value * 0);
  const bands = edges.map(([edge, list]) => {
    const values = visible(scale, view.times, list).values;
    const base = lower;
    lower = base.map((value, n) => value + (values[n] || 0));
    const last = lower.findLastIndex((value) => !Number.isNaN(value));
    const [bottom, upper] = [y(base[last] ?? 0), y(lower[last] ?? 0)];
    const late = view.late.has(edge);
    if (bottom - upper >= 12) labels.push(label(scale.width - 6, (bottom + upper) / 2 + 4, late ? `${edge} late` : edge, late ? "name bad" : "name", "end"));
    return path(area(scale, all.times, base, lower, y), `band ${colour(coloured, edge)}`);
  });
  const tick = below(top / 1.04);
  return [...bands, ...grid(view, scale, y(tick), count(tick)), ...labels];
}

function lines(view: View, edges: [string, number[]][], scale: Scale, height: number): SVGElement[] {
  const { edges: planned = [], until = 0, held } = view.plan ?? {};
  const target = held ? 0 : targets(planned).at(-1) ?? 0;
  const common = commonTarget(planned);
  const shown = edges.map(([edge, list]) => ({ edge, ...visible(scale, view.times, list) }))
    .filter(({ values }) => values.some((value) => !Number.isNaN(value)));
  const top = Math.max(1, target, ...shown.flatMap(({ values }) => values.filter((value) => !Number.isNaN(value)))) * 1.04;
  const y = (value: number) => height - 4 - (value / top) * (height - 14);
  const now = view.track.end;
  const ends = shown
    .map(({ edge, values }) => ({ edge, value: values.findLast((value) => !Number.isNaN(value)) ?? 0 }))
    .sort((a, b) => b.value - a.value);
  const groups: { names: string[]; value: number }[] = [];
  for (const { edge, value } of ends) {
    const last = groups.at(-1);
    if (last && y(value) - y(last.value) < 13) last.names.push(edge);
    else groups.push({ names: [edge], value });
  }
  const x = Math.min(scale.x(now), scale.width);
  const texts = groups.map(({ names }) => groupName(names, Math.min(longestName, Math.max(x, scale.width - x) - 6)));
  const right = texts.every((parts) => x + 6 + measure(parts.join(""), "bold") <= scale.width);
  let level = 0; // of the name above
  const names = groups.map(({ value }, i) => {
    // Names are where the lines are not: these lead from both sides to the target.
    const above = value > target === right;
    level = Math.max(level + 13, y(value) + (above || y(value) > height - 18 ? -7 : 15));
    const text = label(right ? x + 6 : x - 6, level, "", "name halo", right ? "start" : "end");
    text.append(...(texts[i] ?? []).map((part) => svg("tspan", { class: colour(planned, part) }, part)));
    return text;
  });
  const curves = shown.map((points) => path(line(scale, points, y), `line edge ${colour(planned, points.edge)}`));
  if (held) {
    const tick = below(top / 1.04);
    return [...grid(view, scale, y(tick), count(tick)), ...curves, ...names];
  }

  const forecasts = until <= now ? [] : ends.map(({ edge, value }) => {
    const own = planned.find(({ id }) => id === edge)?.target ?? 0;
    return path(line(scale, { times: [now, until], values: [value, own] }, y), `forecast ${colour(planned, edge)}`);
  });
  return [
    ...(common ? [target] : targets(planned)).map((value) => path(`M0 ${y(value).toFixed(1)}H${scale.width}`, "target")),
    ...forecasts,
    ...curves,
    label(0, y(target) + 15, common ? `target: ${common}` : `highest target: ${count(target)}`, "tick halo"),
    ...names,
  ];
}

// groupName names the edges whose lines end at one place, within a width. Each name is a part of its own.
function groupName(names: string[], pixels: number): string[] {
  const parts = names.sort().flatMap((name) => [", ", name]).slice(1);
  if (names.length <= 3 && measure(parts.join(""), "bold") <= pixels) return parts;
  return [names.length > 1 ? `${names.length} edges` : `…${parts.join("").slice(-12)}`];
}

const laneHeight = 44;

// One publish can cause thousands of deliveries, so each of the two rates has a lane with its own scale.
function messages(view: View): Plot {
  const keys = ([["delivered", "delivered to clients"], ["published", "published"]] as const)
    .map(([kind, name]) => ({ name, kind, list: bridged(view.track.lists.get(kind) ?? [], view.track.interval), format: rate }));
  const lanes = keys.filter(({ list }) => list.some((value) => value >= 0));
  const draw = (scale: Scale) => lanes.flatMap(({ kind, list }, lane) => {
    const points = visible(scale, view.times, list);
    const most = Math.max(1, ...points.values.filter((value) => value > 0));
    const y = (value: number) => (lane + 1) * laneHeight - (value / most) * (laneHeight - 15);
    return [
      path(area(scale, points.times, [], points.values, y), `volume ${kind}`),
      ...grid(view, scale, y(below(most)), count(below(most))),
      path(line(scale, points, y), `line ${kind}`),
    ];
  });
  return { id: "messages", title: "Messages", unit: "/s", keys, note: view.unknown && `Published is unknown: ${view.unknown}.`, height: lanes.length * laneHeight + 1, draw };
}

const closeReasons = [["client", "closed by the client", "gray light"], ["network", "connection lost", "gray"], ["moved", "moved by Skein", "hatch"], ["slow", "too slow", "gold"], ["too_big", "message too big", "red"], ["other", "other", "violet"]] as const;

function connects(view: View): Plot {
  const opened = view.track.lists.get("opened") ?? [];
  const closed = reasonLists(view.track, "closed ", closeReasons);
  const keys = reasonKeys(closed, closeReasons, ["client", "network", "moved"]);
  const draw = (scale: Scale) => {
    const lists = [opened, ...closeReasons.map(([reason]) => closed.get(reason) ?? [])].map((list) => visible(scale, view.times, list).values);
    const all = bins(scale, visible(scale, view.times, view.times).times, lists);
    const [up = [], ...down] = all.lists;
    const most = Math.max(1, ...up, ...up.map((_, i) => down.reduce((total, list) => total + (list[i] ?? 0), 0)));
    const tick = below(most);
    const middle = 46;
    const y = (value: number) => middle - (value / most) * 36;
    return [
      ...grid(view, scale, y(tick), count(tick)),
      path(bars(scale, all, up.map(() => 0), up, y), "bar opened"),
      ...stackBars(scale, all, down, closeReasons, (value) => y(-value)),
      path(`M0 ${middle}H${scale.width}`, "zero"),
    ];
  };
  const oversized = closed.get("too_big")?.some((value) => value > 0);
  const note = oversized ? "Too big means above max_frame_size or max_fragmented_message_size." : "";
  return { id: "connects", title: "Connects and disconnects", unit: "/s", keys: [{ name: "connected", kind: "opened", list: opened, format: rate }, ...keys], note, height: 92, draw };
}

const socketReasons = [["handler", "by a handler", "gray"], ["token", "no valid token", "gray light"], ["origin", "wrong origin", "gold"], ["other", "limits and other", "violet"]] as const;
const joinReasons = [["handler", "by a handler", "gray"], ["token", "invalid token", "gray light"], ["forbidden", "not allowed", "gold"], ["unavailable", "no response", "red"], ["other", "other", "violet"]] as const;

function rejections(view: View, id: string, title: string, reasons: Reasons, usual: string[]): Plot {
  const rejected = reasonLists(view.track, `${id} `, reasons);
  const keys = reasonKeys(rejected, reasons, usual).map((key) => ({ ...key, list: lastMinute(key.list, view.track.interval) }));
  const draw = (scale: Scale) => {
    const lists = reasons.map(([reason]) => visible(scale, view.times, rejected.get(reason) ?? []).values.map((value) => value * 60));
    const all = bins(scale, visible(scale, view.times, view.times).times, lists);
    const most = Math.max(5, ...all.starts.map((_, i) => all.lists.reduce((total, list) => total + (list[i] ?? 0), 0)));
    const tick = below(most);
    const y = (value: number) => 50 - (value / most) * 38;
    return [...grid(view, scale, y(tick), count(tick)), ...stackBars(scale, all, all.lists, reasons, y), path(`M0 50H${scale.width}`, "zero")];
  };
  return { id, title, unit: "/min", keys, height: 52, draw };
}

// lastMinute converts rates to the number of events in the minute before each time. Rejected clients
// retry in bursts, so the rate of a single second is mostly 0.
function lastMinute(rates: number[], interval: number): number[] {
  const size = Math.round(60_000 / interval);
  return rates.map((last, i) => rates.slice(Math.max(0, i + 1 - size), i).reduce((total, value) => total + (value || 0), last) * interval / 1000);
}

type Reasons = readonly (readonly [string, string, string])[];

// reasonLists returns the rates by reason. A rate is 0 if other rates of the same time are known.
function reasonLists(track: Track, prefix: string, reasons: Reasons): Map<string, number[]> {
  return new Map(reasons.map(([reason]) => {
    const list = track.lists.get(prefix + reason);
    return [reason, sampled(track).map((known, i) => list?.[i] || known * 0)];
  }));
}

// reasonKeys omits reasons that never occurred, except the usual ones.
function reasonKeys(lists: Map<string, number[]>, reasons: Reasons, usual: string[]): Key[] {
  return reasons
    .filter(([reason]) => usual.includes(reason) || lists.get(reason)?.some((value) => value > 0))
    .map(([reason, name, kind]) => ({ name, kind, list: lists.get(reason) ?? [], format: rate }));
}

function stackBars(scale: Scale, all: ReturnType<typeof bins>, lists: number[][], reasons: Reasons, y: (value: number) => number): SVGElement[] {
  let base = all.starts.map(() => 0);
  return lists.map((list, i) => {
    const drawn = path(bars(scale, all, base, list, y), `bar ${reasons[i]?.[2]}`);
    base = base.map((value, n) => value + (list[n] ?? 0));
    return drawn;
  });
}

function delivery(view: View): Plot {
  const p99 = select(view.track, "p99 ");
  const calm = highest(view.track.length, p99.filter(([edge]) => !view.late.has(edge)));
  const median = highest(view.track.length, select(view.track, "p50 ").filter(([edge]) => !view.late.has(edge)));
  const late = p99.filter(([edge]) => view.late.has(edge));
  const height = 84;
  const draw = (scale: Scale) => {
    const shown = (list: number[]) => visible(scale, view.times, list);
    const top = Math.max(1000, ...late.flatMap(([, list]) => shown(list).values.filter((value) => value > 0)), ...shown(calm).values.filter((value) => value > 0));
    const y = (value: number) => height - 4 - (Math.log10(Math.max(1, value)) / Math.log10(top * 1.3)) * (height - 10);
    return [
      ...grid(view, scale, y(10), "10 ms"),
      ...grid(view, scale, y(100), "100 ms"),
      ...grid(view, scale, y(alertMs), `${alertMs} ms`, "target"),
      path(line(scale, shown(median), y), "line soft thin"),
      ...late.flatMap(([edge, list]) => {
        const points = shown(list);
        const last = points.values.findLast((value) => !Number.isNaN(value)) ?? 0;
        const below = y(Math.max(last, alertMs)) + 16; // clear of the other lines and the time axis
        return [path(line(scale, points, y), "line red"), label(scale.width - 6, below, edge, "name bad halo", "end")];
      }),
      path(line(scale, shown(calm), y), "line ink"),
    ];
  };
  const keys: Key[] = [
    ...late.map(([edge, list]) => ({ name: `${edge}, 99 %`, kind: "red", list: positive(list), format: latency })),
    { name: late.length ? "other edges, 99 %" : "99 % of messages", kind: "ink", list: calm, format: latency },
    { name: "50 % of messages", kind: "soft", list: median, format: latency },
  ];
  const idle = sampled(view.track).some((known, i) => !Number.isNaN(known) && keys.some(({ list }) => Number.isNaN(list[i])));
  const note = idle ? "A dash means that no published message was delivered." : "";
  return { id: "delivery", title: "Delivery time", unit: "", keys, note, height, draw };
}

// highest returns the highest value of all edges. 0 means that there was no delivery.
function highest(length: number, lists: [string, number[]][]): number[] {
  return positive(Array.from({ length }, (_, i) => Math.max(0, ...lists.map(([, list]) => list[i] || 0))));
}

function positive(list: number[]): number[] {
  return list.map((value) => (value > 0 ? value : Number.NaN));
}

/** legend creates the legend with the values at an index of the track. */
export function legendValue(list: number[], at: number, format: (value: number) => string): string {
  const value = list[at];
  return value === undefined || Number.isNaN(value) ? missing : format(value);
}

/** swatch creates the sample of a colour. */
export function swatch(kind: string): SVGElement {
  return svg("svg", { class: "swatch", viewBox: "0 0 10 10", "aria-hidden": "true" }, svg("rect", { width: 10, height: 10, rx: 2, class: `bar ${kind}` }));
}
