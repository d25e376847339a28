package main

import (
	"context"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/trace"
)

var tracer = otel.Tracer("chat")

func startTracing(ctx context.Context) {
	otel.SetTracerProvider(trace.NewTracerProvider(trace.WithBatcher(must(otlptracehttp.New(ctx)))))
	otel.SetTextMapPropagator(propagation.TraceContext{}) // for libraries such as otelgrpc and otelhttp
}
