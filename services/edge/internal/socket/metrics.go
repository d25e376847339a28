package socket

import (
	"sync/atomic"

	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/pkg/metrics"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/sse"
)

// Stats are the counters of a server since its start.
type Stats struct {
	Open        int64 // current sockets, including those that are closing
	Opened      uint64
	Closed      uint64
	SlowClosed  uint64 // part of Closed: clients that read too slowly
	Refused     uint64 // rejected requests and connections
	FramesIn    uint64
	BytesIn     uint64
	FramesOut   uint64
	BytesOut    uint64
	WriteCalls  uint64
	WriteStalls uint64 // writes that found the send buffer full
}

// counters are updated once per batch, not per frame.
type counters struct {
	open, opened, closing, streams           atomic.Int64
	framesIn, bytesIn                        atomic.Int64
	framesOut, bytesOut, writeCalls, stalled atomic.Int64
	closed                                   [phx.ConnectionEndings]atomic.Int64
	refused                                  [refusals]atomic.Int64
	streamRequests                           sse.Counts
}

func (n *counters) stats() Stats {
	sum := func(counts []atomic.Int64) (total uint64) {
		for i := range counts {
			total += uint64(counts[i].Load()) //nolint:gosec // a count
		}
		return total
	}
	return Stats{
		Open:        n.open.Load(),
		Opened:      uint64(n.opened.Load()), //nolint:gosec // a count
		Closed:      sum(n.closed[:]),
		SlowClosed:  uint64(n.closed[phx.EndedSlow].Load()), //nolint:gosec // a count
		Refused:     sum(n.refused[:]),
		FramesIn:    uint64(n.framesIn.Load()),   //nolint:gosec // a count
		BytesIn:     uint64(n.bytesIn.Load()),    //nolint:gosec // a count
		FramesOut:   uint64(n.framesOut.Load()),  //nolint:gosec // a count
		BytesOut:    uint64(n.bytesOut.Load()),   //nolint:gosec // a count
		WriteCalls:  uint64(n.writeCalls.Load()), //nolint:gosec // a count
		WriteStalls: uint64(n.stalled.Load()),    //nolint:gosec // a count
	}
}

// register reports the metrics until unregister is called.
func (s *Server) register(meter metric.Meter) (unregister func(), _ error) {
	n, all := &s.count, metrics.New(meter)
	values := []struct {
		metric metric.Int64Observable
		read   func() int64
	}{
		{all.Gauge("skein.socket.connections", "{connection}", "Open sockets"), n.open.Load},
		{all.Gauge("skein.socket.streams", "{connection}", "Streams of server-sent events among the open sockets"), n.streams.Load},
		{all.Gauge("skein.socket.queue", "By", "Bytes in the send queues of all clients"), s.queued},
		{all.Gauge("skein.socket.accepted", "{connection}", "Open client connections, including HTTP requests"), s.load.connections.Load},
		{all.Counter("skein.socket.opens", "{connection}", "Opened sockets"), n.opened.Load},
		{all.Counter("skein.socket.frames.in", "{frame}", "Frames received from clients"), n.framesIn.Load},
		{all.Counter("skein.socket.bytes.in", "By", "Bytes received from clients after the handshake"), n.bytesIn.Load},
		{all.Counter("skein.socket.frames.out", "{frame}", "Frames sent to clients"), n.framesOut.Load},
		{all.Counter("skein.socket.bytes.out", "By", "Bytes sent to clients after the handshake"), n.bytesOut.Load},
		{all.Counter("skein.socket.writes", "{call}", "System calls that wrote these frames"), n.writeCalls.Load},
		{all.Counter("skein.socket.write.stalls", "{call}", "Writes that found the send buffer of a client full"), n.stalled.Load},
	}

	limit := all.Gauge("skein.socket.accepted.limit", "{connection}",
		"Maximum of skein.socket.accepted: further clients are rejected")
	closes := all.Counter("skein.socket.closes", "{connection}", "Closed sockets, by reason")
	refusals := all.Counter("skein.socket.refusals", "{request}",
		"Rejected requests for a socket, and rejected connections, by reason")

	return all.Start(func(o metric.Observer) {
		for _, v := range values {
			metrics.Int(o, v.metric, v.read())
		}
		metrics.Int(o, limit, s.opts.Budget().Connections)
		for reason := range phx.Ending(len(n.closed)) {
			metrics.Int(o, closes, n.closed[reason].Load(), "reason", reason.String())
		}
		for reason := range refused(len(n.refused)) {
			metrics.Int(o, refusals, n.refused[reason].Load(), "reason", reason.String())
		}
	})
}
