// Package compat compares the programs in bin/ with those of the last release, which .ci/baselines
// builds: commands, options, routes, metrics, frames, stored data, what clients see of failing
// handlers, and fleets of both versions. A result may differ only if breaks_test.go lists the break.
// SKEIN_RELEASED_BIN selects the bin/ of another checkout.
package compat
