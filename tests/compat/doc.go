// Package compat compares the programs in bin/ with those of the released versions, which
// .ci/baselines builds: commands, options, routes, metrics, frames, stored data, what clients see of
// failing handlers, and fleets of two versions. A result may differ only if corrections_test.go names
// the reason. SKEIN_RELEASED_BIN selects the bin/ of another checkout.
package compat
