// Package bench measures real processes on loopback. TestTable measures the capacity of a
// small fleet, and compares Skein with uWebSockets or Centrifugo (make bench), and TestFleet
// compares a small fleet with a large one (make bench-fleet). The rows trips-* of TestTable
// delay one link, and count its round trips. The tests fail if a message is lost,
// duplicated or reordered, but not if a figure misses its target. README.md has the
// method, and docs/performance.md the main results.
package bench
