// The charts of the last 60 minutes, the last 10 minutes, or a rebalance.

import { el, svg } from "../dom";
import { label, path, Scale, textsLast, ticks } from "./charts";
import { drawEvents, isBad, marks } from "./events";
import { clock, count, minute } from "./format";
import { sampled, unknown } from "./gaps";
import type { History, Track } from "./history";
import { unknownFigures } from "./lists";
import { legendValue, plots, swatch, type Plot, type View } from "./plots";
import type { Edge, Overview } from "./proto";
import { heldGroups } from "./shares";
import { show } from "./show";

type Zoom = "hour" | "recent" | "plan";

const second = 1000;
const spoken: Record<string, string> = { "/s": " per second", "/min": " per minute" }; // units for screen readers
const shortestRange = 10 * second;
const settling = 10 * second; // after the last move, until its client has reconnected and counts again
const noDataPixels = 56; // that the text in a gap needs
const narrowPixels = 480;
const afterPlan = 60 * second; // how long a completed rebalance stays visible

/** Charts is a section of the fleet page. */
export class Charts {
  readonly element: HTMLElement;
  private readonly title = el("h2", { id: "charts-title" });
  private readonly note = el("p", { class: "soft" });
  private readonly tools = el("div", { class: "zoom", role: "group", "aria-label": "Time range" });
  private readonly keys: HTMLElement[] = [];
  private readonly planes: SVGSVGElement[] = [];
  private readonly cursor = el("div", { class: "cursor", role: "slider", tabindex: 0, "aria-label": "Time in the charts" });
  private zoom: Zoom = "hour";
  private selected = false; // the user selected the range
  private plan: { from: number; to: number; ended: boolean; edges: Edge[]; held: boolean } | null = null;
  private overview: Overview | null = null;
  private at: number | null = null; // the time under the pointer, or that the keyboard selected
  private drawn = "";
  private scale = new Scale(0, 1, 1);
  private shown: { track: Track; plots: Plot[] } | null = null;

  constructor(private readonly history: History) {
    const grid = el("div", { class: "charts" });
    for (const part of ["events", "clients", "messages", "connects", "sockets", "rejections", "delivery", "axis"]) {
      const key = el("div", { class: `key ${part}` }, part === "events" && "Events");
      const plane = svg("svg", { class: `plane ${part}`, "aria-hidden": "true" }, svg("g"), svg("path", { class: "cross" }));
      this.keys.push(key);
      this.planes.push(plane);
      grid.append(key, el("div", { class: `plot ${part}` }, plane));
    }
    grid.append(this.cursor);
    this.element = el("section", { "aria-labelledby": "charts-title" }, el("div", { class: "head" }, this.title, this.note, this.tools), grid);
    this.tools.addEventListener("click", (event) => this.select(event));
    this.cursor.addEventListener("pointermove", (event) => this.point(this.scale.time(event.offsetX)));
    this.cursor.addEventListener("pointerleave", () => this.point(null));
    this.cursor.addEventListener("blur", () => this.point(null));
    this.cursor.addEventListener("keydown", (event) => this.key(event));
    new ResizeObserver(() => this.draw()).observe(grid);
  }

  /** update shows an overview; the history already contains it. */
  update(overview: Overview): void {
    this.overview = overview;
    this.followPlan(overview);
    this.draw();
  }

  // The charts show a rebalance while connections move and shortly afterwards, if it hides no later event.
  // Otherwise, they show the shortest range with all values, unless the user selected a range.
  private followPlan(overview: Overview): void {
    const now = Date.parse(overview.time);
    const { began, secondsLeft = 0 } = overview.rebalancing ?? {};
    const edges = overview.edges ?? [];
    const held = heldGroups(overview).length > 0;
    if (began) {
      const from = Math.max(Date.parse(began) - 15 * second, now - 600 * second);
      this.plan = { from, to: now + secondsLeft * 1.2 * second, ended: false, edges, held };
    } else if (this.plan) {
      if (!this.plan.ended) this.plan = { ...this.plan, to: now + settling, ended: true };
      if (now <= this.plan.to) this.plan = { ...this.plan, edges, held };
      if (now - this.plan.from > 600 * second) this.plan = null;
    }
    if (this.selected && (this.plan || this.zoom !== "plan")) return;
    const recent = this.plan && now - this.plan.to < afterPlan && this.history.since(this.plan.to).every(({ kind }) => kind === "plan");
    if (recent && overview.headline?.level !== "LEVEL_TROUBLE") this.zoom = "plan";
    else this.zoom = this.history.age > 600 * second ? "hour" : this.history.age > 180 * second || this.plan ? "recent" : "plan";
  }

  private select(event: Event): void {
    const zoom = (event.target as Element).closest<HTMLElement>("button")?.dataset.zoom;
    if (!zoom) return;
    this.zoom = zoom as Zoom;
    this.selected = true;
    this.draw();
  }

  // A range does not begin before the first sample, and has room for the future only while clients move.
  private range(track: Track): { from: number; to: number; title: string } {
    const first = sampled(track).findIndex((value) => !Number.isNaN(value));
    const start = track.end - Math.max(shortestRange, first < 0 ? 0 : (track.length - 1 - first) * track.interval);
    if (this.zoom === "plan" && this.plan) {
      const { from, to, ended } = this.plan;
      const sample = (time: number) => track.end + Math.round((time - track.end) / track.interval) * track.interval;
      const last = sample(ended ? Math.min(to, track.end) : to);
      return { from: sample(start < last ? Math.max(from, start) : from), to: last, title: this.names().plan };
    }
    const minutes = { hour: 60, recent: 10, plan: 3 }[this.zoom];
    const from = track.end - minutes * 60 * second;
    if (start > from + track.interval) return { from: start, to: track.end, title: `Since ${minute(start)}` };
    return { from, to: track.end, title: `Last ${minutes} minutes` };
  }

  private names(): Record<Zoom, string> {
    return { hour: "60 min", recent: "10 min", plan: !this.plan ? "3 min" : this.plan.ended ? "Last rebalance" : "This rebalance" };
  }

  private draw(): void {
    const { overview, history } = this;
    const width = this.planes.at(-1)?.parentElement?.clientWidth ?? 0;
    if (!overview || width === 0) return;
    const track = this.zoom === "hour" && history.age > 600 * second ? history.hour : history.recent;
    const { from, to, title } = this.range(track);
    const moving = Boolean(overview.rebalancing?.began);
    const edges = overview.edges ?? [];
    const late = edges.filter((edge) => edge.late).map(({ id }) => id);
    const { level, since } = overview.headline ?? {};
    const state = [this.zoom, track.end, from, to, width, history.events.length, late, level, since, unknownFigures(overview)].join();
    if (state !== this.drawn) {
      this.drawn = state;
      this.scale = new Scale(from, to, width);
      const plan = this.zoom === "plan" && this.plan
        ? { ...this.plan, until: moving ? track.end + (overview.rebalancing?.secondsLeft ?? 0) * second : 0 }
        : null;
      const times = Array.from({ length: track.length }, (_, i) => track.end - (track.length - 1 - i) * track.interval);
      const narrow = (this.element.clientWidth || width) - width < narrowPixels / 4;
      this.drawPlanes({ track, times, plan, edges, groups: history.groups, late: new Set(late), narrow, unknown: unknownFigures(overview) }, level === "LEVEL_TROUBLE" && since ? Date.parse(since) : null);
      this.drawHead(title);
    }
    this.drawKeys();
  }

  private drawPlanes(view: View, trouble: number | null): void {
    const { scale } = this;
    const events = marks(scale, this.history.since(scale.from), view.track.interval);
    const all = plots(view, scale);
    this.shown = { track: view.track, plots: all };
    const inside = (x: number) => Math.min(scale.width, Math.max(0, x));
    const end = inside(scale.x(view.track.end));
    const wash = (height: number) => trouble !== null && svg("rect", { class: "wash", x: inside(scale.x(trouble)).toFixed(1), width: Math.max(0, end - inside(scale.x(trouble))).toFixed(1), height });
    const guides = (height: number) => path(events.map(({ x }) => `M${x.toFixed(1)} 0V${height}`).join(""), events.some(isBad) ? "guide bad" : "guide");
    const gaps = unknown(view.track)
      .map(({ before, after }) => [before, after].map((i) => inside(scale.x(view.times[i] ?? 0))))
      .flatMap(([left = 0, right = 0]) => (right > left ? [{ x: left, width: right - left }] : []));
    this.omit([events.length === 0 ? "events" : undefined, ...all.map(({ omitted }) => omitted)], gaps.length > 0);
    const noData = (height: number, named: boolean) => gaps.flatMap(({ x, width }) => [
      svg("rect", { class: "no-data", x: x.toFixed(1), width: width.toFixed(1), height }),
      named && width >= noDataPixels ? label(x + width / 2, height / 2 + 4, "no data", "tick halo", "middle") : null,
    ]);
    const rail = drawEvents(scale, events);
    this.plane(0, rail.height, rail.content);
    all.forEach((plot, i) => this.plane(i + 1, plot.height, [wash(plot.height) || null, ...noData(plot.height, i === 0), ...textsLast([...plot.draw(scale), guides(plot.height)])]));
    const now = clock(Math.min(view.track.end, scale.to));
    const labels = ticks(scale, 96)
      .filter((time) => Math.abs(scale.x(time) - end) > 84 && scale.x(time) > 28 && scale.x(time) < scale.width - 28)
      .map((time) => label(scale.x(time), 15, scale.to - scale.from > 1800 * second ? minute(time) : clock(time), "tick", "middle"));
    this.plane(all.length + 1, 20, [...labels, label(Math.max(end, 52), 15, now, "tick now", "end")]);
  }

  // Empty charts would push the fleet off the screen, so one sentence replaces them.
  private omit(rows: (string | undefined)[], gaps: boolean): void {
    rows.forEach((omitted, i) => {
      for (const part of [this.keys[i], this.planes[i]?.parentElement]) part?.toggleAttribute("hidden", omitted !== undefined);
    });
    const absent = rows.filter(Boolean);
    show(this.note, absent.length > 0 && `${gaps ? "Where there is data: no" : "No"} ${absent.join(", no ")}.`);
  }

  private plane(index: number, height: number, content: (SVGElement | null)[]): void {
    const plane = this.planes[index];
    if (!plane?.firstElementChild) return;
    plane.setAttribute("viewBox", `0 0 ${this.scale.width} ${height}`);
    plane.setAttribute("height", String(height));
    show(plane.firstElementChild, ...content);
  }

  private drawHead(title: string): void {
    const names = this.names();
    show(this.title, title);
    show(this.tools, ...(Object.keys(names) as Zoom[]).map((zoom) => el("button", { type: "button", "data-zoom": zoom, "aria-pressed": String(zoom === this.zoom) }, names[zoom])));
  }

  // The legend shows the values of the selected time, or the latest ones.
  private drawKeys(): void {
    if (!this.shown) return;
    const { track, plots: all } = this.shown;
    const latest = track.length - 1;
    const at = this.at === null ? latest : Math.min(latest, Math.max(0, latest - Math.round((track.end - this.at) / track.interval)));
    const texts = all.flatMap((plot, i) => {
      if (plot.omitted !== undefined) return [];
      const total = plot.total && legendValue(plot.total, at, count);
      const keys = plot.keys.map(({ name, kind, list, format }) => ({ name, kind, value: legendValue(list, at, format) }));
      const key = this.keys[i + 1];
      if (key) {
        show(key, el("h3", {}, plot.title, " ", total ? el("b", {}, total) : el("span", { class: "unit" }, plot.unit)),
          keys.length > 0 && el("ul", {}, ...keys.map(({ name, kind, value }) => el("li", {}, swatch(kind), el("span", {}, name), " ", el("b", {}, value)))),
          plot.note && el("p", { class: "soft" }, plot.note));
      }
      return total ? `${plot.title} ${total}` : `${plot.title}${spoken[plot.unit] ?? ""}: ${keys.map(({ name, value }) => `${name} ${value}`).join(", ")}`;
    });
    const time = track.end - (latest - at) * track.interval;
    const x = this.scale.x(time).toFixed(1);
    for (const plane of this.planes) plane.lastElementChild?.setAttribute("d", this.at === null ? "" : `M${x} 0V${plane.getAttribute("height")}`);
    show(this.keys.at(-1) ?? this.title, this.at !== null && clock(time));
    for (const [name, value] of [["valuemin", this.scale.from], ["valuemax", track.end], ["valuenow", time]] as const) {
      this.cursor.setAttribute(`aria-${name}`, String(Math.round(value / second)));
    }
    // Only the keyboard changes the text, so that a screen reader does not read every second.
    if (this.at !== null || !this.cursor.hasAttribute("aria-valuetext")) this.cursor.setAttribute("aria-valuetext", `${clock(time)}. ${texts.join(". ")}`);
  }

  private point(time: number | null): void {
    this.at = time;
    this.drawKeys();
  }

  private key(event: KeyboardEvent): void {
    const end = this.shown?.track.end ?? 0;
    const step = (this.zoom === "hour" ? 60 : this.zoom === "recent" ? 10 : 1) * second * (event.shiftKey ? 5 : 1);
    const now = this.at ?? end;
    const targets: Record<string, number> = { ArrowLeft: now - step, ArrowRight: now + step, Home: this.scale.from, End: end };
    const target = targets[event.key];
    if (target === undefined) return;
    event.preventDefault();
    this.point(Math.min(end, Math.max(this.scale.from, target)));
  }
}
