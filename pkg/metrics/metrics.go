// Package metrics creates metrics whose values are read when they are collected, so that
// an event costs only an atomic addition.
package metrics

import (
	"context"
	"errors"
	"fmt"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// Set contains the metrics of one component. Add all metrics, and then call [Set.Observe].
type Set struct {
	meter metric.Meter
	all   []metric.Observable
	errs  []error
}

// New returns an empty set.
func New(meter metric.Meter) *Set { return &Set{meter: meter} }

// Counter adds a total that never decreases. unit is "" or a unit of UCUM, such as "By".
func (s *Set) Counter(name, unit, description string) metric.Int64Observable {
	c, err := s.meter.Int64ObservableCounter(name, metric.WithUnit(unit), metric.WithDescription(description))
	s.all, s.errs = append(s.all, c), append(s.errs, err)
	return c
}

// Gauge adds a current value.
func (s *Set) Gauge(name, unit, description string) metric.Int64Observable {
	g, err := s.meter.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(description))
	s.all, s.errs = append(s.all, g), append(s.errs, err)
	return g
}

// Seconds adds a current duration.
func (s *Set) Seconds(name, description string) metric.Float64Observable {
	g, err := s.meter.Float64ObservableGauge(name, metric.WithUnit("s"), metric.WithDescription(description))
	s.all, s.errs = append(s.all, g), append(s.errs, err)
	return g
}

// Observe registers the metrics permanently. It calls read whenever they are collected.
// read reports the values with [Int] and the methods of the observer.
func (s *Set) Observe(read func(metric.Observer)) error {
	_, err := s.Start(read)
	return err
}

// Start does the same as [Set.Observe] until unregister is called.
func (s *Set) Start(read func(metric.Observer)) (unregister func(), _ error) {
	if err := errors.Join(s.errs...); err != nil {
		return nil, fmt.Errorf("create metrics: %w", err)
	}

	// The set registers one callback for all its metrics. A callback that is passed when a metric is created would be
	// ignored if another component had already created that metric.
	registration, err := s.meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		read(o)
		return nil
	}, s.all...)
	if err != nil {
		return nil, fmt.Errorf("register metrics: %w", err)
	}
	return func() { _ = registration.Unregister() }, nil // fails only if the meter has stopped
}

// Int reports the value of a metric. labels alternates between the names and the values of attributes.
func Int[N int | int64 | uint64](o metric.Observer, m metric.Int64Observable, value N, labels ...string) {
	attributes := make([]attribute.KeyValue, 0, len(labels)/2)
	for i := 0; i < len(labels); i += 2 {
		attributes = append(attributes, attribute.String(labels[i], labels[i+1]))
	}
	o.ObserveInt64(m, int64(value), metric.WithAttributes(attributes...))
}

// Bool reports 1 for true and 0 for false, with labels as in [Int].
func Bool(o metric.Observer, m metric.Int64Observable, value bool, labels ...string) {
	n := 0
	if value {
		n = 1
	}
	Int(o, m, n, labels...)
}
