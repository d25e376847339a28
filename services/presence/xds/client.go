package xds

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/stream/v3"
)

// client is the stream of one load balancer. It tracks whether the load balancer has accepted
// the last endpoints, and logs why it has not.
type client struct {
	// Static after construction.
	stream.Stream
	log      *slog.Logger
	upToDate *atomic.Int64 // number of clients with accepted set

	// Owned by the caller of Recv. A client repeats its requests, so each problem is logged once.
	node      string
	rejection string
	unknown   bool

	mu       sync.Mutex
	nonce    string // of the last response; empty before the first one, and after the end
	accepted bool
}

// Send implements [stream.Stream].
func (c *client) Send(response *discoveryv3.DiscoveryResponse) error {
	c.expect(response.GetNonce())
	return c.Stream.Send(response)
}

// Recv returns the next request for endpoints. The cache would end the stream for other types.
func (c *client) Recv() (*discoveryv3.DiscoveryRequest, error) {
	for {
		r, err := c.Stream.Recv()
		if err != nil {
			return nil, err
		}

		c.node = cmp.Or(c.node, r.GetNode().GetId())
		names := r.GetResourceNames()
		wantsEndpoints := r.GetTypeUrl() == "" || r.GetTypeUrl() == resource.EndpointType
		includesCluster := len(names) == 0 || slices.Contains(names, "*") || slices.Contains(names, Cluster)
		wantsEdges := wantsEndpoints && includesCluster
		if !wantsEdges && !c.unknown {
			c.unknown = true
			c.log.WarnContext(c.Context(), "load balancer requested unknown resources", "client", c.node, "type", r.GetTypeUrl(), "names", names,
				"remedy", "request only the endpoints of "+Cluster)
		}
		if !wantsEndpoints {
			continue
		}

		rejection := r.GetErrorDetail().GetMessage()
		if rejection != "" && rejection != c.rejection {
			c.log.WarnContext(c.Context(), "load balancer rejected the edges", "client", c.node, "error", rejection)
		}
		c.rejection = rejection
		c.acknowledge(r.GetResponseNonce(), wantsEdges && r.GetErrorDetail() == nil)

		// Without a version, the cache responds immediately, even if it is empty or the client has
		// just rejected its content. With any version, it waits until it has news for this stream.
		r.VersionInfo = cmp.Or(r.GetVersionInfo(), "none")
		return r, nil
	}
}

// expect counts the client as outdated until it accepts the response with this nonce.
func (c *client) expect(nonce string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nonce = nonce
	c.setAccepted(false)
}

func (c *client) acknowledge(nonce string, accepted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if nonce != "" && nonce == c.nonce {
		c.setAccepted(accepted)
	}
}

func (c *client) setAccepted(accepted bool) {
	switch {
	case accepted && !c.accepted:
		c.upToDate.Add(1)
	case !accepted && c.accepted:
		c.upToDate.Add(-1)
	}
	c.accepted = accepted
}
