package steps

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/skein-mesh/skein/internal/loglimit"
)

// Refusal is why a peer was rejected. It is a label of the counter, so all values are
// listed here.
type Refusal string

// Reasons for closing a connection before the first request.
const (
	RefusedUnknownCA     Refusal = "unknown_ca"     // a certificate that no known authority signed
	RefusedExpired       Refusal = "expired"        // a certificate that has expired or is not valid yet
	RefusedNoCertificate Refusal = "no_certificate" // a client without a certificate
	RefusedWrongName     Refusal = "wrong_name"     // a server whose certificate is for other names
	RefusedPlaintext     Refusal = "plaintext"      // one side does not use TLS, or would send plaintext to another machine
	RefusedHandshake     Refusal = "handshake"      // any other TLS error
	RefusedDescriptors   Refusal = "descriptors"    // more connections than the process has descriptors for
)

// Reasons for rejecting a call.
const (
	RefusedNotMesh    Refusal = "not_mesh"    // a call between services, without a certificate or the gossip key
	RefusedNoKey      Refusal = "no_key"      // neither a certificate nor an API key
	RefusedUnknownKey Refusal = "unknown_key" // an API key that is not configured
	RefusedScope      Refusal = "scope"       // an API key that may not make this call
	RefusedTopic      Refusal = "topic"       // an API key that is for other topics
	RefusedOIDC       Refusal = "oidc"        // a login with OpenID Connect that failed

	RefusedOtherCluster Refusal = "other_cluster" // the caller and the server belong to clusters with different names
)

// Reasons for rejecting gossip.
const (
	RefusedGossipKey     Refusal = "gossip_key"     // encrypted with an unknown key, or not at all
	RefusedGossipCluster Refusal = "gossip_cluster" // of a cluster with another name
)

const (
	logAgain = time.Minute
	maxPeers = 1024 // maximum number of remembered peers; refusals of other peers are only counted
)

// RefusalLog counts and logs refusals. All methods may be called concurrently; those of
// a nil RefusalLog do nothing.
type RefusalLog struct {
	// Static after construction.
	log    *slog.Logger
	count  metric.Int64Counter
	recent *Recent

	lines loglimit.Limiter // by reason and peer
}

// NewRefusalLog returns a RefusalLog that writes to log and counts with meter.
func NewRefusalLog(log *slog.Logger, meter metric.Meter) (*RefusalLog, error) {
	count, err := meter.Int64Counter("skein.refused",
		metric.WithDescription("Rejected connections, calls and gossip messages, by reason."))
	if err != nil {
		return nil, fmt.Errorf("metrics of refusals: %w", err)
	}
	return &RefusalLog{log: log, count: count, recent: NewRecent(log)}, nil
}

// Add counts one refusal of peer, an address with or without a port. It logs what and
// args, unless it logged the same peer and reason within the last minute.
func (l *RefusalLog) Add(ctx context.Context, reason Refusal, peer, what string, args ...any) {
	if l == nil {
		return
	}

	l.count.Add(ctx, 1, metric.WithAttributes(attribute.String("reason", string(reason))))
	if host, _, err := net.SplitHostPort(peer); err == nil {
		peer = host // the port differs each time
	}

	l.recent.Count(string(reason), what, time.Now())
	due := l.lines.Allow(string(reason)+" "+peer, loglimit.Rule{Interval: logAgain, Keys: maxPeers})
	if due {
		l.recent.SetExample(string(reason), what, append([]any{"peer", peer}, args...))
		l.log.WarnContext(ctx, "refused", append([]any{"what", what, "reason", string(reason), "peer", peer}, args...)...)
	}
}

// List returns the refusals of the last ten minutes by reason.
func (l *RefusalLog) List() []Count {
	if l == nil {
		return nil
	}
	return l.recent.List()
}
