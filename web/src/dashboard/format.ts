// Numbers and times as text.

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

/** missing replaces values that are unknown. */
export const missing = "–";

/** count formats a number of things. */
export function count(value: number | string | undefined): string {
  const n = Number(value ?? 0);
  return Number.isFinite(n) ? whole.format(n) : missing;
}

/** counted formats a number and its noun, such as "1 client" or "2 clients". */
export function counted(value: number, noun: string): string {
  return `${count(value)} ${noun}${Math.round(value) === 1 ? "" : "s"}`;
}

/** rate formats a number per time, with one decimal place if it is small. */
export function rate(value: number | undefined): string {
  const n = value ?? 0;
  if (!Number.isFinite(n)) return missing;
  return n === 0 || n >= 9.95 ? whole.format(n) : n < 0.05 ? "<0.1" : n.toFixed(1);
}

/** difference formats a number with its sign. */
export function difference(value: number): string {
  return value > 0 ? `+${count(value)}` : value < 0 ? `−${count(-value)}` : "0";
}

/** latency formats a duration in milliseconds. */
export function latency(milliseconds: number | undefined): string {
  const n = milliseconds ?? 0;
  if (!Number.isFinite(n) || n === 0) return missing;
  if (n >= 999.5) return `${(n / 1000).toFixed(n >= 9950 ? 0 : 1)} s`;
  return `${n >= 9.95 ? whole.format(n) : n < 0.1 ? "<0.1" : n.toFixed(1)} ms`;
}

/** bytes formats a size. */
export function bytes(value: number | string | undefined): string {
  let n = Number(value ?? 0);
  if (!Number.isFinite(n)) return missing;
  if (n === 0) return "0";
  for (const unit of ["B", "KiB", "MiB"]) {
    if (n < 1000) return `${n >= 9.95 || unit === "B" ? whole.format(n) : n.toFixed(1)} ${unit}`;
    n /= 1024;
  }
  return `${n.toFixed(1)} GiB`;
}

/** percent formats a share of 1. */
export function percent(share: number | undefined): string {
  return `${whole.format(100 * (share ?? 0))} %`;
}

/** clock formats a time of the day with seconds. */
export function clock(time: string | number | undefined): string {
  if (time === undefined) return missing;
  const date = new Date(time);
  return Number.isNaN(date.getTime()) ? missing : [date.getHours(), date.getMinutes(), date.getSeconds()].map(twoDigits).join(":");
}

/** minute formats a time of the day without seconds. */
export function minute(time: string | number | undefined): string {
  return clock(time).slice(0, 5);
}

/** duration formats a time span in the largest useful unit. */
export function duration(seconds: number): string {
  const s = Math.max(0, Math.round(seconds));
  if (s < 90) return `${s} s`;
  const minutes = Math.round(s / 60);
  if (minutes < 90) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours >= 48) return `${Math.round(hours / 24)} days`;
  return minutes % 60 ? `${hours} h ${minutes % 60} min` : `${hours} h`;
}

// Scripts and emoji need joiners and tags.
const hidden = /(?![\n\t\p{Join_Control}\u{e0020}-\u{e007f}])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/** visible escapes the characters with which a name could reverse a line, or look like another name. */
export function visible(text: string): string {
  return text.replace(hidden, (found) => found.split("").map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`).join(""));
}

/** sentence makes a sentence of an error message. */
export function sentence(text: string): string {
  return text && text.charAt(0).toUpperCase() + text.slice(1) + (/[.!?]$/.test(text) ? "" : ".");
}

/** seconds parses a protojson duration, such as "1.500s". */
export function seconds(text: string | undefined): number {
  return Number.parseFloat(text ?? "0") || 0;
}

function twoDigits(value: number): string {
  return String(value).padStart(2, "0");
}
