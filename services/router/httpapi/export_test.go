package httpapi

import (
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/trace"
)

// RecordSpans gives each request a span, which shows what the instrumentation reads from the request.
func (s *Server) RecordSpans(provider trace.TracerProvider) {
	s.screen.next = otelhttp.NewHandler(s.screen.next, "", otelhttp.WithTracerProvider(provider))
}

// The times by which a lane can delay the end of a connection, and the end of a call whose client has hung up.
const (
	LaneTime   = laneTime
	HangUpTime = 2 * watchTime
)

// WithoutLanes leaves all connections to net/http.
func (s *Server) WithoutLanes() { s.http.Handler = s.screen }

// Lanes returns the number of connections that net/http does not serve.
func (s *Server) Lanes() int {
	s.lanes.mu.Lock()
	defer s.lanes.mu.Unlock()
	return len(s.lanes.open)
}
