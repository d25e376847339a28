// Missing values in the charts. A busy presence instance skips seconds, and so does a busy page.
// Neither means that clients have disconnected.

import type { Track } from "./history";

const shortMs = 10_000; // a shorter gap is bridged

/** Gap is a run of missing values; before and after are the indexes of the known values around it. */
export interface Gap {
  before: number;
  after: number;
}

/**
 * bridged fills the short gaps in a list. It takes the lower of the two values around a gap,
 * so that an edge which has lost its clients in this time still shows the drop.
 */
export function bridged(list: number[], interval: number): number[] {
  const result = [...list];
  for (const gap of gaps(list).filter((found) => isShort(found, interval))) {
    result.fill(Math.min(list[gap.before] ?? 0, list[gap.after] ?? 0), gap.before + 1, gap.after);
  }
  return result;
}

/** sampled returns a list with a value for each sample of the fleet, even if the fleet has no edge. */
export function sampled({ lists }: Track): number[] {
  return lists.get("opened") ?? [];
}

/** unknown returns the gaps without any sample that are too long for a bridge. */
export function unknown(track: Track): Gap[] {
  return gaps(sampled(track)).filter((gap) => !isShort(gap, track.interval));
}

function isShort({ before, after }: Gap, interval: number): boolean {
  return (after - before - 1) * interval < shortMs;
}

function gaps(list: number[]): Gap[] {
  const found: Gap[] = [];
  let before = -1;
  list.forEach((value, after) => {
    if (Number.isNaN(value)) return;
    if (before >= 0 && after > before + 1) found.push({ before, after });
    before = after;
  });
  return found;
}
