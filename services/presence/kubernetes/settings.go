// Package kubernetes contains the settings for writing the deletion costs of pods. The
// writer is package costs. Only skein-presence imports it, because the Kubernetes client
// takes long to compile.
package kubernetes

import (
	"log/slog"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/pkg/conf"
	"github.com/skein-mesh/skein/pkg/kube"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Fleet returns the last reports of the edges, and whether this instance is the planner.
// It must not block, and the result must not be changed.
type Fleet func() (edges []*fleetv1.Edge, elected bool)

// NewCosts returns a component that updates the deletion costs of the edges' pods. The
// settings must be valid.
type NewCosts func(Settings, Fleet, *slog.Logger, metric.Meter) (lifecycle.Component, error)

// Settings control whether presence writes the deletion costs, and select the pods.
type Settings struct {
	DeletionCost bool   `conf:"kubernetes-deletion-cost" usage:"set the annotation controller.kubernetes.io/pod-deletion-cost of each edge's pod to its number of connections, so that Kubernetes deletes the edges with the fewest connections first"`
	Namespace    string `conf:"kubernetes-namespace" usage:"namespace of the edges' pods; empty uses the namespace of this pod"`
	Selector     string `conf:"kubernetes-selector" usage:"label selector of the edges' pods"`
}

// Default does not write to Kubernetes.
func Default() Settings {
	return Settings{Selector: "app.kubernetes.io/name=skein-edge"}
}

// Validate reports all errors in s.
func (s Settings) Validate() error {
	var p conf.Problems
	if s.Namespace != "" {
		err := kube.CheckNamespace(s.Namespace)
		p.Check(err == nil, "kubernetes-namespace: %w", err)
	}
	err := kube.CheckSelector(s.Selector)
	p.Check(err == nil, "kubernetes-selector: %w", err)
	return p.Err()
}
