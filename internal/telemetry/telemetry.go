// Package telemetry provides the logger, the meter, the tracer and the admin port of a
// process. Several services can run in one process and share them.
//
// Logs are JSON lines with the trace id of their context. The size of their values and the rate
// of repeated lines are limited. Metrics are available at
// /metrics. Traces and metrics go to a collector if the options or the OTEL_* variables name one.
//
// # Spans
//
// The package has the attributes of spans, so that all services name a user, a connection, a key or a cursor in the
// same way. OpenTelemetry's semantic conventions decide where they have a name. [Calls] gives calls of other transports
// the spans and metrics of gRPC.
package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"go.opentelemetry.io/otel/attribute"
	prometheusexporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	metricnoop "go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/proc"
)

// scope names the instrumentation in metrics and spans.
const scope = "github.com/skein-mesh/skein"

// Config contains the options for logs, traces and the admin port.
type Config struct {
	LogLevel     slog.Level `conf:"log-level"     reload:"true" usage:"minimum level of log lines: debug, info, warn or error"`
	OTLPEndpoint string     `conf:"otlp-endpoint" usage:"URL of an OTLP collector for traces, such as http://127.0.0.1:4317 for gRPC or port 4318 for HTTP; if it is empty, the OTEL_* variables decide, and without them no traces are recorded"`
	TraceRatio   float64    `conf:"trace-ratio"   usage:"share of new traces that are recorded, 0 to 1; traces that began in a client or backend are recorded if it records them. Without this option, OTEL_TRACES_SAMPLER applies" explicit:"TraceRatioSet"`
	TraceTopics  []string   `conf:"trace-topics"  usage:"share of new traces that are recorded for some topics, each TOPIC=RATIO, such as room:*=0.5; skein trace changes them temporarily"`

	TracePersonalData bool `conf:"trace-personal-data" usage:"let spans name users, connections, topics, events, keys and addresses, and quote errors; with false, they keep only namespaces, cursors, counts and the types of errors"`

	AllowedHosts hostcheck.Names `conf:"allowed-hosts" usage:"host names in URLs of the admin port, and of a router's HTTP API without api-keys, such as metrics.example.com; IP addresses, names without a dot and private names (.svc, .internal, .local) always work"`

	// TraceRatioSet gives TraceRatio precedence over OTEL_TRACES_SAMPLER even if it equals the default.
	TraceRatioSet bool
}

// Default returns the log level info, and a ratio of one recorded trace in a hundred.
func Default() Config {
	return Config{LogLevel: slog.LevelInfo, TraceRatio: 0.01, TracePersonalData: true}
}

// Validate returns all errors in c.
func (c Config) Validate() error {
	var errs []error
	if !(c.TraceRatio >= 0 && c.TraceRatio <= 1) { // false for NaN, too
		errs = append(errs, fmt.Errorf("trace-ratio: %v is not between 0 and 1", c.TraceRatio))
	}
	if _, err := parseEndpoint(c.OTLPEndpoint, false); err != nil && c.OTLPEndpoint != "" {
		errs = append(errs, fmt.Errorf("otlp-endpoint: %w", err))
	}
	_, err := parseTopicRatios(c.TraceTopics)
	return errors.Join(append(errs, err, c.AllowedHosts.Validate())...)
}

// Identity identifies a process in its telemetry.
type Identity struct {
	Service string // "skein-edge"
	ID      string // of this process
	Version string
}

// Telemetry is the logger, meter and tracer of one process. Its fields are set
// once and may be used concurrently.
type Telemetry struct {
	Log    *slog.Logger
	Level  *Level // of Log
	Meter  metric.Meter
	Tracer Tracer

	// Sampling decides which messages begin a trace. Without an endpoint for traces, it
	// selects none.
	Sampling *Sampling

	// Hosts are the allowed host names of HTTP ports without authentication.
	Hosts hostcheck.Names

	// Loops are checked by /healthz and /readyz.
	Loops *proc.Loops

	// Pauses has the times in which the process did not run; nil if nothing measures them.
	Pauses *proc.Pauses

	repeats  *repeats     // nil for [Nop]
	pipe     *proc.Output // nil if the log has another writer
	meters   metric.MeterProvider
	peers    *peers // nil for [Nop]
	tracers  trace.TracerProvider
	registry *prometheus.Registry
	flush    []func(context.Context) error

	collectors      []*collector
	metricCollector *collector // nil if metrics are not exported
	spans           *spanQueue // has neither a processor nor a collector if spans are not exported
}

// Nop returns telemetry that records nothing, for tests and tools.
func Nop() *Telemetry {
	t := &Telemetry{
		Log:      slog.New(slog.DiscardHandler),
		Level:    NewLevel(slog.LevelInfo),
		Loops:    &proc.Loops{},
		spans:    &spanQueue{},
		meters:   metricnoop.NewMeterProvider(),
		tracers:  tracenoop.NewTracerProvider(),
		registry: prometheus.NewRegistry(),
	}
	t.Meter, t.Sampling = t.meters.Meter(scope), &Sampling{}
	return t
}

// New returns the telemetry of a process that logs to stderr. With an OTLP endpoint, it
// starts the goroutine that exports spans. [Telemetry.Run] ends it.
//
// The programs of Skein pass a [proc.Output], which never blocks. New then also redirects the
// global loggers of libraries. Other writers are called by the goroutine that logs.
func New(ctx context.Context, cfg Config, id Identity, stderr io.Writer) (*Telemetry, error) {
	t := &Telemetry{Level: NewLevel(cfg.LogLevel), Hosts: cfg.AllowedHosts, Loops: &proc.Loops{}, registry: prometheus.NewRegistry()}
	t.startLog(stderr, id)

	res, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithAttributes(
		attribute.String("service.name", id.Service),
		attribute.String("service.instance.id", id.ID),
		attribute.String("service.version", id.Version),
	), resource.WithFromEnv())
	if err != nil {
		t.Log.WarnContext(ctx, "a part of OTEL_RESOURCE_ATTRIBUTES is ignored", "error", err)
	}

	env := readEnvironment(cfg)
	if err := t.startMetrics(ctx, env.metrics, res); err != nil {
		return nil, err
	}
	if err := t.startTraces(ctx, cfg, env, res); err != nil {
		return nil, err
	}
	return t, nil
}

func (t *Telemetry) startMetrics(ctx context.Context, to target, res *resource.Resource) error {
	subjects := newSubjects()
	exporter, err := prometheusexporter.New(prometheusexporter.WithRegisterer(t.registry),
		prometheusexporter.WithoutScopeInfo(), prometheusexporter.WithProducer(producer(subjects.forScrape)))
	if err != nil {
		return fmt.Errorf("metrics exporter: %w", err)
	}

	err = errors.Join(
		t.registry.Register(collectors.NewGoCollector()),
		t.registry.Register(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})))
	if err != nil {
		return fmt.Errorf("process metrics: %w", err)
	}

	options := []sdkmetric.Option{sdkmetric.WithReader(exporter), sdkmetric.WithResource(res), sdkmetric.WithView(secondsView())}
	if to.url != "" {
		otlp, err := newMetricExporter(ctx, to)
		if err != nil {
			return err
		}

		t.metricCollector = newCollector(ctx, metrics, to)
		t.collectors = append(t.collectors, t.metricCollector)

		pusher := metricExporter{otlp, t.metricCollector, t.Log}
		subjects.push = []sdkmetric.ManualReaderOption{
			sdkmetric.WithTemporalitySelector(pusher.Temporality), sdkmetric.WithAggregationSelector(pusher.Aggregation),
		}
		reader := sdkmetric.NewPeriodicReader(pusher, sdkmetric.WithProducer(producer(subjects.forPush)))
		options = append(options, sdkmetric.WithReader(reader))
	}

	provider := sdkmetric.NewMeterProvider(options...)
	t.meters, t.Meter = provider, mainMeter{provider.Meter(scope), subjects}
	t.peers = newPeers(subjects)
	t.flush = append(t.flush, provider.Shutdown)
	return t.observeLog()
}

// secondsView sets the buckets of histograms in seconds. The first bucket is 50
// microseconds, because the first default bucket of 5 seconds is too large for the
// latency of messages.
func secondsView() sdkmetric.View {
	return sdkmetric.NewView(
		sdkmetric.Instrument{Name: "*", Kind: sdkmetric.InstrumentKindHistogram, Unit: "s"},
		sdkmetric.Stream{Aggregation: sdkmetric.AggregationExplicitBucketHistogram{
			Boundaries: []float64{
				50e-6, 100e-6, 250e-6, 500e-6, 1e-3, 2.5e-3, 5e-3, 10e-3, 25e-3, 50e-3, 100e-3, 250e-3, 500e-3, 1, 2.5, 5, 10,
			},
		}},
	)
}

// startTraces creates spans of calls even without an exporter. They provide the ids for
// log lines, but are not recorded.
func (t *Telemetry) startTraces(ctx context.Context, cfg Config, env *environment, res *resource.Resource) error {
	topics, err := parseTopicRatios(cfg.TraceTopics)
	if err != nil {
		return err
	}
	if t.Sampling, err = NewSampling(env.ratio, topics...); err != nil {
		return err
	}
	t.Sampling.ignoresParent = env.ignoresParent

	sampler := sdktrace.ParentBased(sdktrace.NeverSample())
	options := []sdktrace.TracerProviderOption{sdktrace.WithResource(res)}
	t.spans = &spanQueue{}

	if env.traces.url != "" {
		exporter, err := newSpanExporter(ctx, env.traces)
		if err != nil {
			return err
		}
		if !cfg.TracePersonalData {
			exporter = privateExporter{exporter}
		}

		to := newCollector(ctx, traces, env.traces)
		t.collectors = append(t.collectors, to)
		t.Sampling.collector = to.optional
		sampler = t.Sampling.sampler()

		size := cmp.Or(env.queueSize, defaultQueueSize(proc.MemoryLimit()))
		batch := cmp.Or(env.batchSize, sdktrace.DefaultMaxExportBatchSize)
		t.spans = newSpanQueue(size, batch, conventionalExporter{exporter}, to, t.Log)
		options = append(options, sdktrace.WithSpanProcessor(t.spans))
	}

	provider := sdktrace.NewTracerProvider(append(options, sdktrace.WithSampler(sampler))...)
	t.tracers = provider
	if env.traces.url != "" {
		t.Tracer = Tracer{provider.Tracer(scope), t.Sampling}
	}

	t.flush = append(t.flush, provider.Shutdown)
	return t.spans.observe(t.Meter)
}

// WithoutCallSpans returns a copy whose [Telemetry.TracerProvider] only passes contexts on. It is
// for gRPC calls within one process.
func (t *Telemetry) WithoutCallSpans() *Telemetry {
	quiet := *t
	quiet.tracers = tracenoop.NewTracerProvider()
	return &quiet
}

// TracerProvider returns the provider of [Telemetry.Tracer].
func (t *Telemetry) TracerProvider() trace.TracerProvider { return t.tracers }

// MeterProvider returns the provider of [Telemetry.Meter].
func (t *Telemetry) MeterProvider() metric.MeterProvider { return t.meters }

// Run looks for optional collectors until ctx ends, and then exports the remaining data. Start it first, so that
// it stops last.
func (t *Telemetry) Run(ctx context.Context) error {
	var seeking sync.WaitGroup
	for _, c := range t.collectors {
		if c.optional != nil {
			seeking.Go(func() { c.optional.seek(ctx, t.Log, lookupExactly) })
		}
	}

	<-ctx.Done()
	seeking.Wait()

	// The collectors end their exports before ctx does, so that the losses are logged.
	for _, c := range t.collectors {
		c.stop()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTime+shortFlushTime)
	defer cancel()
	errs := make([]error, len(t.flush))
	var signals sync.WaitGroup
	for i, flush := range t.flush {
		signals.Go(func() { errs[i] = flush(ctx) })
	}
	signals.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Log.WarnContext(ctx, "telemetry was not flushed", "error", err)
	}

	if t.repeats != nil {
		t.repeats.flush()
	}
	return nil
}
