// SVG paths for values over time. All plots share one time scale, in pixels.

import { svg } from "../dom";

/** Scale maps times to pixels. */
export class Scale {
  constructor(
    readonly from: number,
    readonly to: number,
    readonly width: number,
  ) {}

  x(time: number): number {
    return ((time - this.from) / (this.to - this.from)) * this.width;
  }

  time(x: number): number {
    return this.from + (x / this.width) * (this.to - this.from);
  }
}

/** Points are the visible values of a list and their times. */
export interface Points {
  times: number[];
  values: number[];
}

/** line connects values; a missing value interrupts it. */
export function line(scale: Scale, { times, values }: Points, y: (value: number) => number): string {
  let path = "";
  let drawing = false;
  values.forEach((value, i) => {
    if (Number.isNaN(value)) {
      drawing = false;
      return;
    }
    const point = `${round(scale.x(times[i] ?? 0))} ${round(y(value))}`;
    path += drawing ? `L${point}` : `M${point}h0.1`; // a single value is a dot
    drawing = true;
  });
  return path;
}

/** area fills the space between two lists. */
export function area(scale: Scale, times: number[], lower: number[], upper: number[], y: (value: number) => number): string {
  const point = (i: number, list: number[]) => `${round(scale.x(times[i] ?? 0))} ${round(y(list[i] ?? 0))}`;
  let path = "";
  let start = -1;
  for (let i = 0; i <= times.length; i++) {
    const missing = i === times.length || Number.isNaN(upper[i]);
    if (!missing && start < 0) start = i;
    if (!missing || start < 0) continue;
    const run = Array.from({ length: i - start }, (_, n) => start + n);
    path += `M${run.map((n) => point(n, upper)).join("L")}L${run.reverse().map((n) => point(n, lower)).join("L")}Z`;
    start = -1;
  }
  return path;
}

/** Bins are averages of neighbouring values, so that bars are wide enough to be seen. */
export interface Bins {
  starts: number[];
  width: number; // milliseconds
  lists: number[][];
}

const barPixels = 7;

/** bins averages lists. Its borders do not depend on the visible part, so that bars never change their values. */
export function bins(scale: Scale, times: number[], lists: number[][]): Bins {
  const interval = (times[1] ?? 0) - (times[0] ?? 0) || 1000;
  const width = interval * Math.max(1, Math.ceil((barPixels * (scale.to - scale.from)) / scale.width / interval));
  const starts: number[] = [];
  const sums = lists.map(() => [] as number[]);
  const sizes: number[] = [];
  times.forEach((time, i) => {
    if (lists.every((list) => Number.isNaN(list[i] ?? Number.NaN))) return;
    const start = Math.ceil(time / width - 1) * width; // a value describes the interval before its time
    if (starts.at(-1) !== start) {
      starts.push(start);
      sizes.push(0);
      sums.forEach((sum) => sum.push(0));
    }
    const bin = starts.length - 1;
    sizes[bin] = (sizes[bin] ?? 0) + 1;
    lists.forEach((list, n) => {
      const sum = sums[n] ?? [];
      sum[bin] = (sum[bin] ?? 0) + (list[i] || 0);
    });
  });
  return { starts, width, lists: sums.map((sum) => sum.map((value, bin) => value / (sizes[bin] ?? 1))) };
}

/** bars draws one list of bins on top of a base. */
export function bars(scale: Scale, from: Bins, base: number[], values: number[], y: (value: number) => number): string {
  const gap = 1;
  return values
    .map((value, i) => {
      if (value <= 0) return "";
      const start = from.starts[i] ?? 0;
      const left = Math.max(0, scale.x(start) + gap / 2);
      const right = Math.min(scale.width, scale.x(start + from.width) - gap / 2);
      const [bottom, top] = [y(base[i] ?? 0), y((base[i] ?? 0) + value)];
      return right > left ? `M${round(left)} ${round(bottom)}H${round(right)}V${round(top)}H${round(left)}Z` : "";
    })
    .join("");
}

/** path creates a path with a class. */
export function path(d: string, kind: string): SVGPathElement {
  return svg("path", { d, class: kind });
}

/** label creates a text. */
export function label(x: number, y: number, text: string, kind = "", anchor = "start"): SVGTextElement {
  return svg("text", { x: round(x), y: round(y), class: kind, "text-anchor": anchor }, text);
}

/** textsLast orders the parts of a chart so that no line covers a text. */
export function textsLast(parts: SVGElement[]): SVGElement[] {
  return [...parts].sort((a, b) => Number(a.tagName === "text") - Number(b.tagName === "text"));
}

const fontSize = 12; // of .plane text
const ruler = document.createElement("canvas").getContext("2d");
let fontFamily: string | undefined;

/** measure returns the width of a label in pixels. In the charts, all digits are as wide as a zero. */
export function measure(text: string, weight: "normal" | "bold" = "normal"): number {
  if (!ruler) return text.length * fontSize;
  fontFamily ??= getComputedStyle(document.body).fontFamily;
  ruler.font = `${weight} ${fontSize}px ${fontFamily}`;
  return ruler.measureText(text.replace(/\d/g, "0")).width;
}

/** below returns the largest round number that is not above a value. */
export function below(value: number): number {
  if (value <= 0) return 0;
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([8, 6, 5, 4, 3, 2].find((factor) => factor * power <= value) ?? 1);
}

/** ticks returns round times of the day between two times, at least some pixels apart. */
export function ticks(scale: Scale, pixels: number): number[] {
  const steps = [5, 10, 15, 30, 60, 120, 300, 600, 900, 1800].map((seconds) => seconds * 1000);
  const step = steps.find((ms) => scale.x(scale.from + ms) >= pixels) ?? 3_600_000;
  const first = Math.ceil(scale.from / step) * step;
  return Array.from({ length: Math.max(0, Math.floor((scale.to - first) / step) + 1) }, (_, i) => first + i * step);
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}
