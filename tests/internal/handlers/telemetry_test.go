//go:build e2e

package handlers

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/tests/process"
)

// collector receives the spans of one side.
type collector struct {
	collectorv1.UnimplementedTraceServiceServer

	url   string
	mu    sync.Mutex
	spans map[string]span // by id, in hex
}

type span struct {
	*tracev1.Span

	scope string
}

func newCollector(t *testing.T) *collector {
	address := process.Addresses(t, 1)[0]
	listener, err := net.Listen("tcp", address)
	must(t, err)

	c := &collector{url: "http://" + address, spans: map[string]span{}}
	server := grpc.NewServer()
	collectorv1.RegisterTraceServiceServer(server, c)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return c
}

func (c *collector) Export(
	_ context.Context, req *collectorv1.ExportTraceServiceRequest,
) (*collectorv1.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range req.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				c.spans[hex.EncodeToString(s.GetSpanId())] = span{s, scope.GetScope().GetName()}
			}
		}
	}
	return &collectorv1.ExportTraceServiceResponse{}, nil
}

// nameOf returns the name of a span, or "" if it was not exported.
func (c *collector) nameOf(id string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.spans[id].GetName()
}

// describe returns the spans in the traces of joins and pushes, each with its ancestors.
func (c *collector) describe() tally {
	c.mu.Lock()
	defer c.mu.Unlock()

	// The push after one that hangs waits for it, so its edge asks the router again and again.
	asksAgain := map[string]bool{}
	for id, s := range c.spans {
		held := s.GetStatus().GetMessage() == "the handler is still working on this push"
		if held && s.GetKind() == tracev1.Span_SPAN_KIND_SERVER {
			asksAgain[id], asksAgain[hex.EncodeToString(s.GetParentSpanId())] = true, true
		}
	}

	all := tally{}
	for id, s := range c.spans {
		if asksAgain[id] {
			continue
		}

		var path []string
		var root span
		for at := s; at.Span != nil; at = c.spans[hex.EncodeToString(at.GetParentSpanId())] {
			path = append(path, at.GetName())
			root = at
		}

		call := attributes(root.GetAttributes())
		topic := topicName.FindString(call)
		if topic == "" || strings.Contains(call, warmUp) || leaving.MatchString(root.GetName()) {
			continue
		}
		if strings.Contains(s.GetName(), " await ") { // it exists only if the machine was slow
			continue
		}

		message := s.GetStatus().GetMessage()
		timedOut := strings.Contains(attributes(s.GetAttributes()), "DEADLINE_EXCEEDED")
		if timedOut && s.GetKind() == tracev1.Span_SPAN_KIND_CLIENT {
			message = "" // the timers of the client and the server race
		}

		text := fmt.Sprintf("%s %q, %s of %s, %s %q, %d links, %s", topic, path, s.GetKind(), s.scope,
			s.GetStatus().GetCode(), message, len(s.GetLinks()), attributes(s.GetAttributes()))
		for _, event := range s.GetEvents() {
			text += "; " + event.GetName() + " " + attributes(event.GetAttributes())
		}
		all.add(text, 1)
	}
	return all
}

var topicName = regexp.MustCompile(`"[a-z-]+:\d"`)

func attributes(all []*commonv1.KeyValue) string {
	var pairs []string
	for _, a := range all {
		key := strings.Replace(a.GetKey(), "rpc.response.status_code", "rpc.status_code", 1) // as the changelog says
		pairs = append(pairs, key+"="+a.GetValue().String())
	}
	slices.Sort(pairs)
	return strings.Join(pairs, " ")
}

// ofCalls matches the counters that joins and pushes change.
var ofCalls = regexp.MustCompile(
	`^skein_(edge|router)\w*(handler|call|push|join|publish|deliver|drop|message)\w*_total\b`)

// metrics returns the counters of calls.
func (s *side) metrics(t *testing.T) tally {
	all := tally{}
	for _, p := range s.processes {
		resp, err := http.Get("http://" + p.Admin + "/metrics")
		must(t, err)
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		must(t, err)

		for line := range strings.Lines(string(text)) {
			if !ofCalls.MatchString(line) || leaving.MatchString(line) {
				continue
			}
			cut := strings.LastIndexByte(line, ' ')
			value, err := strconv.ParseFloat(strings.TrimSpace(line[cut:]), 64)
			must(t, err)
			all.add(line[:cut], int(value))
		}
	}
	return all
}
