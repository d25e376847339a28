package exchange

import (
	"time"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// Timeouts and limits.
const (
	// TickInterval is the time between two calls of [Exchange.Tick] while something waits for a timeout.
	TickInterval = 20 * time.Millisecond
	// IdleInterval is the time between these calls otherwise.
	IdleInterval = 500 * time.Millisecond

	// LeaveDelay is the time without a publish after which a leaving router stops.
	LeaveDelay = 200 * time.Millisecond
	// DefaultBufferBytes limits the buffered publishes unless [Options.BufferBytes] is set.
	DefaultBufferBytes = 64 << 20
)

// EdgeStream is the stream to one edge. Its methods are called with a lock of the
// exchange held and must only queue.
type EdgeStream interface {
	// Continue is called first. It takes over the undelivered messages of earlier, the
	// broken stream of the same edge. earlier is nil if there is none.
	Continue(earlier EdgeStream)
	fanout.Stream
	publish.Origin
}

// Source is the kind of sender from which this router received a publish.
type Source int

// Sources of publishes.
const (
	FromEdge Source = iota
	FromBackend
	FromPeer
	FromSite
	sources
)

// Options of an exchange.
type Options struct {
	ID          string           // of this router
	Now         func() time.Time // usually [time.Now]
	BufferBytes int              // maximum bytes of buffered publishes; 0 means 64 MiB
	// Suspended returns for how long the machine was suspended since it started. Nil
	// means never.
	Suspended func() time.Duration
	// Trace follows broadcasts that carry a trace. Nil disables tracing.
	Trace Trace
	// History returns the limits for the history of a topic, or nil if it has none. History
	// is nil if no topic has one.
	History func(topic string) *namespace.History
	// Site is the name of this site; it may be empty.
	Site string
	// Bridge connects this site with others. Nil if there are none.
	Bridge Bridge
	// Store keeps the histories. Nil keeps them in the memory of the routers.
	Store history.Store
	// HistoryBytes limits the memory of all histories; 0 means no limit.
	HistoryBytes int64
	// HistoryRules is what the hello of this router reports to its peers.
	HistoryRules *meshv1.HistoryRules
	// Parallel gives each group of topics its own lock. All interfaces and functions that the
	// exchange calls must then allow concurrent calls for different topics.
	Parallel bool
	// Status connects the ownership of topics with the life cycle of the router. It may be nil.
	Status *ownership.Status
	// FailureTimeout extends the waits for silent processes. Nil keeps the times above.
	FailureTimeout *failure.Timeout
}

// Trace follows broadcasts through an exchange. Order and Forward return the broadcast to send
// instead, and a function that receives the result. The function may be nil. The methods
// are called with a lock of the exchange held and must only record.
type Trace interface {
	topiclog.Trace

	// Order starts to trace the delivery of a broadcast.
	Order(b *meshv1.Broadcast) (*meshv1.Broadcast, func(Fanout))
	// Forward starts to trace the forwarding of a broadcast to the owner of its topic.
	Forward(b *meshv1.Broadcast, owner string) (*meshv1.Broadcast, func(publish.Outcome))
	// Repeated records a publish whose key was already in the history.
	Repeated(b *meshv1.Broadcast, first channel.Position)
}

// Fanout counts the receivers of one broadcast.
type Fanout struct {
	Interests     int // edges with interest in the topic
	Floods        int // edges whose interest in the topic is not known
	Subscriptions int // backends, and routers with subscribed backends
	Dropped       int // receivers whose queue was full
}
