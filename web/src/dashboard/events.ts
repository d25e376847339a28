// The line with the events of the fleet above the charts.

import { svg } from "../dom";
import { label, measure, path, type Scale } from "./charts";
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

export const eventsHeight = 54;
const lineY = 45;
const near = 13;
const shortest = 80; // pixels of room that a text needs
const longest = 300;
const apart = 10; // between a text and the next text or stem

interface Mark {
  x: number;
  events: FleetEvent[];
}

// Marks get their labels from right to left. These are the right ends of the free space in the two rows.
interface Free {
  lower: number;
  upper: number;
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
  const free = { lower: scale.width, upper: scale.width };
  const drawn = [...all].reverse().flatMap((mark) => [...callout(mark, free), sign(mark)]);
  return [path(`M0 ${lineY}H${scale.width}`, "rail"), ...drawn];
}

function sign(mark: Mark): SVGElement {
  const kind = principal(mark.events)?.kind ?? "";
  return svg("g", { class: isBad(mark) ? "sign bad" : "sign", transform: `translate(${mark.x.toFixed(1)} ${lineY})` },
    svg("title", {}, mark.events.map((event) => `${clock(event.time)} ${event.text}`).join("\n")),
    svg("circle", { r: 7 }), path(signs[kind] ?? arrows, "glyph"));
}

// callout draws a text on a line, with a stem to its sign, and takes their space from free. Without room, it draws nothing.
function callout(mark: Mark, free: Free): SVGElement[] {
  const { x, events } = mark;
  const room = Math.max(free.lower, free.upper);
  if (x > free.lower || room < shortest) return [];
  const text = shorten(events, Math.min(longest, room));
  const width = measure(text);
  // In the lower row, a text that extends to the left would block the stems of earlier events.
  const row = x + width > free.lower && Math.max(x, width) <= free.upper ? "upper" : "lower";
  const start = x + width <= free[row] ? x : Math.max(0, x - width);
  free.lower = x - apart;
  free[row] = start - apart;
  const y = row === "upper" ? 15 : 33;
  const look = isBad(mark) ? "bad" : "";
  return [path(`M${x.toFixed(1)} ${lineY}V${y}M${start.toFixed(1)} ${y}h${width.toFixed(1)}`, `stem ${look}`), label(start, y - 4, text, look)];
}

// principal returns the event that gives a mark its sign, and its label if not all texts fit.
function principal(events: FleetEvent[]): FleetEvent | undefined {
  return events.find(({ kind }) => bad.has(kind)) ?? events[0];
}

function shorten(events: FleetEvent[], pixels: number): string {
  const all = events.map(({ text }) => text).join("; ");
  if (measure(all) <= pixels) return all;
  const { text: whole = "", subject = "" } = principal(events) ?? {};
  const more = events.length > 1 ? ` (+${events.length - 1})` : "";
  // What happened follows the name, so a long name loses its middle first. The names of pods differ at their end.
  let text = whole;
  for (let kept = subject.length - 7; kept >= 10 && measure(text + more) > pixels; kept--) {
    text = whole.replace(subject, () => `${subject.slice(0, kept)}…${subject.slice(-5)}`);
  }
  if (measure(text + more) <= pixels) return text + more;
  let start = "";
  for (const letter of text) {
    if (measure(`${start}${letter}…${more}`) > pixels) break;
    start += letter;
  }
  return `${start.trimEnd()}…${more}`;
}
