// The line with the events of the fleet above the charts.

import { svg } from "../dom";
import { label, path, type Scale } from "./charts";
import { clock } from "./format";
import type { FleetEvent } from "./proto";

// Signs have a radius of 7 around 0 0.
const signs: Record<string, string> = {
  joined: "M0-3.6L3.6 2.6H-3.6Z",
  version: "M0-3.6L3.6 2.6H-3.6Z",
  left: "M0 3.6L3.6-2.6H-3.6Z",
  drain: "M0 3.6L3.6-2.6H-3.6Z",
  vanished: "M-2.6-2.6L2.6 2.6M2.6-2.6L-2.6 2.6",
  problem: "M0-3.8V0.8M0 3V3.4",
  pause: "M-1.6-3V3M1.6-3V3",
};
const arrows = "M-3.6-1.6H3.4L1.4-3.4M3.6 1.6H-3.4L-1.4 3.4";
const bad = new Set(["vanished", "problem"]);

export const eventsHeight = 46;
const lineY = 37;
const rowsY = [26, 11];
const fontSize = 12; // of .plane text
const near = 13;
const longest = 300; // pixels of a text
const indent = 4; // between a stem and its text
const apart = 8; // between a text and other texts or stems

// Events are labelled from right to left. In this order of places, a label leaves room for the stem of the next one.
const places = [{ side: 1, row: 0 }, { side: 1, row: 1 }, { side: -1, row: 1 }, { side: -1, row: 0 }];

const ruler = document.createElement("canvas").getContext("2d");

interface Mark {
  x: number;
  events: FleetEvent[];
}

interface Span {
  row: number;
  from: number;
  to: number;
}

/** marks groups events that are too close to each other. */
export function marks(scale: Scale, events: FleetEvent[]): Mark[] {
  const result: Mark[] = [];
  for (const event of events) {
    const x = scale.x(Date.parse(event.time));
    if (!(x >= 0 && x <= scale.width)) continue;
    const last = result.at(-1);
    if (last && x - last.x < near) last.events.push(event);
    else result.push({ x, events: [event] });
  }
  return result;
}

/** isBad reports whether one of the events of a mark is a problem. */
export function isBad(mark: Mark): boolean {
  return mark.events.some(({ kind }) => bad.has(kind));
}

/** drawEvents draws the line, and as many texts as there is space for. The latest event is the most important one. */
export function drawEvents(scale: Scale, all: Mark[]): SVGElement[] {
  if (ruler) ruler.font = `${fontSize}px ${getComputedStyle(document.body).fontFamily}`;
  const taken: Span[] = [];
  const drawn = [...all].reverse().flatMap((mark) => [...flag(mark, scale.width, taken), sign(mark)]);
  return [path(`M0 ${lineY}H${scale.width}`, "rail"), ...drawn];
}

function sign(mark: Mark): SVGElement {
  const kind = mark.events.find((event) => bad.has(event.kind))?.kind ?? mark.events.at(-1)?.kind ?? "";
  return svg("g", { class: isBad(mark) ? "sign bad" : "sign", transform: `translate(${mark.x.toFixed(1)} ${lineY})` },
    svg("title", {}, mark.events.map((event) => `${clock(event.time)} ${event.text}`).join("\n")),
    svg("circle", { r: 7 }), path(signs[kind] ?? arrows, "glyph"));
}

// flag draws a text on a stem that rises from its sign, and adds their space to taken. Without space, it draws nothing.
function flag(mark: Mark, width: number, taken: Span[]): SVGElement[] {
  const { x, events } = mark;
  const text = shorten(events, Math.min(longest, Math.max(x, width - x) - indent));
  const length = indent + measure(text);
  const isFree = ({ row, from, to }: Span) =>
    from >= 0 && to <= width && taken.every((other) => other.row !== row || to + apart <= other.from || other.to + apart <= from);
  for (const { side, row } of places) {
    const end = x + side * length;
    const spans = [{ row, from: Math.min(x, end), to: Math.max(x, end) }, { row: 0, from: x, to: x }];
    if (!spans.every(isFree)) continue;
    taken.push(...spans);
    const y = rowsY[row] ?? 0;
    const look = isBad(mark) ? "bad" : "";
    return [path(`M${x.toFixed(1)} ${lineY}V${y - 10}`, `stem ${look}`), label(x + side * indent, y, text, look, side > 0 ? "start" : "end")];
  }
  return [];
}

function shorten(events: FleetEvent[], pixels: number): string {
  const all = events.map(({ text }) => text).join("; ");
  if (measure(all) <= pixels) return all;
  const text = (events.find(({ kind }) => bad.has(kind)) ?? events[0])?.text ?? "";
  const more = events.length > 1 ? ` (+${events.length - 1})` : "";
  if (measure(text + more) <= pixels) return text + more;
  let start = "";
  for (const letter of text) {
    if (measure(`${start}${letter}…${more}`) > pixels) break;
    start += letter;
  }
  return `${start.trimEnd()}…${more}`;
}

// measure returns the width of a text in the charts' font, whose digits are all as wide as a zero.
function measure(text: string): number {
  return ruler?.measureText(text.replace(/\d/g, "0")).width ?? text.length * fontSize;
}
