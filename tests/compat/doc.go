// Package compat compares the programs in bin/ with those of the released version, which
// .ci/baselines builds: commands, options, routes, metrics, frames, stored data, and fleets of
// both versions. SKEIN_RELEASED_BIN selects the bin/ of another checkout.
package compat
