let [wall, uptime, elapsed] = [Date.now(), 0, 0];

/**
 * now returns milliseconds for durations. Unlike Date.now, it never goes back. Unlike performance.now,
 * it continues while the device sleeps, which is when most tokens expire.
 * @returns {number}
 */
export function now() {
  const [nextWall, nextUptime] = [Date.now(), Math.round(globalThis.performance?.now() ?? 0)];
  elapsed += nextWall >= wall ? nextWall - wall : nextUptime - uptime;
  [wall, uptime] = [nextWall, nextUptime];
  return elapsed;
}
