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

const rowHeight = 18;
const mostRows = 4;
const near = 13;
const shortest = 80; // pixels of room that a text needs
const longest = 300;
const apart = 10; // between a text and the next text or stem

interface Mark {
  x: number;
  events: FleetEvent[];
}

// Callout is the place of a text. Row 0 is the lowest one.
interface Callout {
  mark: Mark;
  text: string;
  row: number;
  start: number;
  width: number;
}

/** marks groups events that are too close to each other. The latest ones can be up to an interval after the last sample. */
export function marks(scale: Scale, events: FleetEvent[], interval: number): Mark[] {
  const result: Mark[] = [];
  for (const event of events) {
    const time = Date.parse(event.time);
    if (!(time >= scale.from && time <= scale.to + interval)) continue;
    const x = Math.min(scale.width, scale.x(time));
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

/** drawEvents draws the line and its texts. It adds rows as long as they make room for more texts. */
export function drawEvents(scale: Scale, all: Mark[]): { height: number; content: SVGElement[] } {
  let rows = 2;
  let callouts = place(all, scale.width, rows);
  for (let more = rows + 1; more <= mostRows && callouts.length < all.length; more++) {
    const other = place(all, scale.width, more);
    if (other.length > callouts.length) [rows, callouts] = [more, other];
  }
  const lineY = rows * rowHeight + 9;
  const texts = callouts.flatMap(({ mark, text, row, start, width }) => {
    const y = lineY - 12 - row * rowHeight;
    const look = isBad(mark) ? "bad" : "";
    const stem = `M${mark.x.toFixed(1)} ${lineY}V${y}M${start.toFixed(1)} ${y}h${width.toFixed(1)}`;
    return [path(stem, `stem ${look}`), label(start, y - 4, text, look)];
  });
  return { height: lineY + 9, content: [path(`M0 ${lineY}H${scale.width}`, "rail"), ...texts, ...all.map((mark) => sign(mark, lineY))] };
}

function sign(mark: Mark, lineY: number): SVGElement {
  const kind = principal(mark.events)?.kind ?? "";
  return svg("g", { class: isBad(mark) ? "sign bad" : "sign", transform: `translate(${mark.x.toFixed(1)} ${lineY})` },
    svg("title", {}, mark.events.map((event) => `${clock(event.time)} ${event.text}`).join("\n")),
    svg("circle", { r: 7 }), path(signs[kind] ?? arrows, "glyph"));
}

// place gives as many marks a text as there is room for. It begins with the latest, which is the most important one.
function place(all: Mark[], pixels: number, rows: number): Callout[] {
  const free = new Array<number>(rows).fill(pixels); // the right end of the free space in each row
  return [...all].reverse().flatMap((mark) => {
    const { x, events } = mark;
    const reachable = free.filter((_, row) => x <= Math.min(...free.slice(0, row + 1))); // a stem crosses no text
    const room = Math.max(0, ...reachable);
    if (room < shortest) return [];
    const brief = pixels < 2 * longest; // two long texts would fill a row
    const text = shorten(brief ? events.map((event) => ({ ...event, text: gist(event.text) })) : events, Math.min(longest, room));
    const width = measure(text);
    // A text that extends to the left takes the highest row, so that earlier events have room below it.
    const rightward = reachable.findIndex((end) => x + width <= end);
    const row = rightward >= 0 ? rightward : reachable.findLastIndex((end) => width <= end);
    const start = rightward >= 0 ? x : Math.max(0, x - width);
    free.fill(x - apart, 0, row);
    free[row] = start - apart;
    return [{ mark, text, row, start, width }];
  });
}

// principal returns the event that gives a mark its sign, and its label if not all texts fit.
function principal(events: FleetEvent[]): FleetEvent | undefined {
  return events.find(({ kind }) => bad.has(kind)) ?? events[0];
}

// gist omits the details, which follow a colon.
function gist(text: string): string {
  return text.split(": ")[0] ?? text;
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
  if (measure(gist(text) + more) <= pixels) return gist(text) + more;
  let start = "";
  for (const letter of text) {
    if (measure(`${start}${letter}…${more}`) > pixels) break;
    start += letter;
  }
  return `${start.trimEnd()}…${more}`;
}
