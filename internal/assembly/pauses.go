package assembly

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/proc"
)

// observePauses creates the metrics of the times in which this process did not run.
func observePauses(meter metric.Meter, pauses *proc.Pauses) error {
	_, countErr := meter.Int64ObservableCounter("skein.process.pauses",
		metric.WithDescription("Times that the process did not run for 0.5 s or more."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			count, _ := pauses.Totals()
			o.Observe(count)
			return nil
		}))

	_, timeErr := meter.Float64ObservableCounter("skein.process.paused", metric.WithUnit("s"),
		metric.WithDescription("Total length of the pauses of 0.5 s or more in which the process did not run."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			_, total := pauses.Totals()
			o.Observe(total.Seconds())
			return nil
		}))

	return errors.Join(countErr, timeErr)
}
