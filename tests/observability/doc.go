// Package observability tests the traces that an OpenTelemetry Collector receives from
// real processes. It also checks that the alerts and the dashboard of
// deploy/observability use existing metrics, and that docs/runbook.md describes all
// alerts.
//
// Tests with processes have the build tag e2e, and use the programs that make build
// created in bin/. They build the collector from .ci/pinned/collector.
package observability
