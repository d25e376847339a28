// The readings of Date.now and performance.now at the latest call of now, and its result.
let wall = Date.now();
let uptime = 0;
let elapsed = 0;

/**
 * now returns milliseconds for durations. Unlike Date.now, it never goes back. Unlike performance.now,
 * it continues while the device sleeps, which is when most tokens expire.
 * @returns {number}
 */
export function now() {
  const nextWall = Date.now();
  const nextUptime = Math.round(globalThis.performance?.now() ?? 0);

  // The time that has passed is measured with Date.now, or with performance.now if somebody has set the clock back.
  elapsed += nextWall >= wall ? nextWall - wall : nextUptime - uptime;
  wall = nextWall;
  uptime = nextUptime;
  return elapsed;
}
