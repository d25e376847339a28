// Goclient is the driver for the Go client, see package backends.
package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"reflect"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/client"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

type payload struct {
	ID  string `json:"id"`
	Pad string `json:"pad"`
}

func main() {
	ctx := context.Background()                       //nolint:forbidigo // it runs until it is killed
	ca, err := os.ReadFile(os.Getenv("SKEIN_TLS_CA")) //nolint:gosec // the test names it
	must(err)
	secure := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "skein.internal", MinVersion: tls.VersionTLS12}
	secure.RootCAs.AppendCertsFromPEM(ca)
	options := client.Options{TLS: secure, APIKey: os.Getenv("SKEIN_API_KEY")}
	options.Timeout, err = time.ParseDuration(cmp.Or(os.Getenv("SKEIN_TIMEOUT"), "0") + "ms")
	must(err)
	if value := os.Getenv("SKEIN_FAILURE_TIMEOUT"); value != "" {
		patience, err := time.ParseDuration(value)
		must(err)
		// Reflection lets the driver compile with the releases that lack this field.
		reflect.ValueOf(&options).Elem().FieldByName("FailureTimeout").SetInt(int64(patience))
	}
	c, err := client.New(strings.Split(os.Getenv("SKEIN_ROUTERS"), ","), options)
	must(err)
	go serveHandler(ctx)
	if os.Getenv("SKEIN_ONLY_PUBLISH") == "" {
		go subscribe(ctx, c)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		go publish(ctx, c, strings.Fields(lines.Text()), options.Timeout == 0)
	}
}

func publish(ctx context.Context, c *client.Client, fields []string, withKey bool) {
	id := fields[0]
	bytes, err := strconv.Atoi(fields[1])
	must(err)
	m := client.Message{Topic: fields[2], Event: "e", Payload: payload{id, strings.Repeat("x", bytes)}}
	if withKey {
		m.IdempotencyKey = id
	}
	if _, err := c.PublishMessage(ctx, m); err != nil {
		report("failed", id, describe(err))
	} else {
		report("ok", id)
	}
}

func subscribe(ctx context.Context, c *client.Client) {
	stale := true
	orders := client.Subscription{
		Topics:        []string{"order:*"},
		OnInterrupted: func(error) { stale = true },
		OnSubscribed: func(string) {
			if stale {
				report("subscribed")
			}
			stale = false
		},
	}
	for m, err := range c.Subscribe(ctx, orders) {
		if err != nil {
			report("ended", describe(err))
			return
		}
		var p payload
		text, _ := m.Payload.(json.RawMessage)
		must(json.Unmarshal(text, &p))
		report("message", p.ID)
	}
}

type handler struct {
	handlerv1.UnimplementedChannelHandlerServer
}

// Push implements skein.handler.v1.
func (handler) Push(context.Context, *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	return &handlerv1.PushResponse{}, nil
}

func serveHandler(ctx context.Context) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", os.Getenv("SKEIN_HANDLER"))
	must(err)
	server := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(server, handler{})
	must(server.Serve(listener))
}

// report prints a line with one write, so that the lines of goroutines do not mix.
func report(words ...string) {
	_, err := os.Stdout.WriteString(strings.Join(words, " ") + "\n")
	must(err)
}

func describe(err error) string {
	return fmt.Sprintf("%s %q", code.Code(status.Code(err)), err) //nolint:gosec // codes are small
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
