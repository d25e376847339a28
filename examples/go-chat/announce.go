package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"

	"github.com/skein-mesh/skein/client"
)

// announce publishes a message from the backend to all clients in a room.
func announce(ctx context.Context, topic, text string) error {
	skein, err := client.FromEnv()
	if err != nil {
		return err
	}
	// The client passes the span of ctx to Skein, which continues the trace.
	ctx, span := otel.Tracer(serviceName).Start(ctx, "announce")
	defer span.End()
	_, err = skein.Publish(ctx, topic, "said", message{ID: rand.Text(), From: serviceName, Text: text, At: time.Now()})
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
	} else {
		fmt.Fprintln(os.Stderr, "go-chat: published to", topic)
	}
	return errors.Join(err, skein.Close())
}
