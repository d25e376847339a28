// Package verify checks the delivery guarantee of a fleet: every subscriber receives
// every acknowledged message once and in order, even while processes restart.
//
// Its clients behave like phoenix.js. They publish numbered messages and receive the
// messages of all clients. A backend publishes over gRPC, too. [deliveries] compares the
// numbers.
package verify

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/conf"
)

// Options of a run.
type Options struct {
	Edge        []string      `conf:"edge"          usage:"addresses for clients: HOST:PORT, or the URL of phoenix.js, such as wss://chat.example.com/socket; the clients are distributed over them"`
	Subscribers int           `conf:"subscribers"   usage:"number of clients; each of them joins all topics"`
	Topics      int           `conf:"topics"        usage:"number of topics; raise it to test more routers at the same time"`
	Rate        float64       `conf:"rate"          usage:"messages per second over all topics; every subscriber receives all of them"`
	Duration    time.Duration `conf:"duration"      usage:"time to publish, such as 5m; ctrl-C ends it earlier and prints the result"`
	Via         []string      `conf:"via"           usage:"ways to publish: socket, grpc, or both in equal parts"`
	Prefix      string        `conf:"topic-prefix"  usage:"start of the topic names; a random part follows, so that no other client uses them. Choose a namespace that relays pushes"`
	Params      string        `conf:"socket-params" usage:"parameters of the sockets as in a URL, such as token=abc" secret:"true"`
	Resume      bool          `conf:"resume"        usage:"clients resume after a reconnect, and must receive every message or learn that they have to reload; the topics need a history"`
	TokenFile   string        `conf:"token-file"    usage:"file with a token for the sockets; clients read it again when they connect and when an edge requests a new token" secret:"file"`
	JoinParams  string        `conf:"join-params"   usage:"parameters of each join as a JSON object, such as {\"token\":\"abc\"}" secret:"true"`
	ProxyHeader bool          `conf:"proxy-header"  usage:"begin each socket with a PROXY protocol header, to reach edges with proxy_protocol without their load balancer; their proxy_protocol_from must include this machine"`
}

// Default returns options that publish for one minute through an edge on this machine.
func Default() Options {
	return Options{
		Edge: []string{"127.0.0.1:4000"}, Subscribers: 6, Topics: 20, Rate: 100, Duration: time.Minute,
		Via: []string{viaSocket, viaGRPC}, Prefix: "verify:", JoinParams: "{}",
	}
}

// Values of [Options].Via.
const (
	viaSocket = "socket"
	viaGRPC   = "grpc"
)

// maxChannels limits the memory and the CPU time of the comparison.
const maxChannels = 50_000

// Validate implements conf.Config.
func (o *Options) Validate() error {
	var p conf.Problems
	p.Check(len(o.Edge) > 0, "edge: at least one address is required")
	for _, e := range o.Edge {
		_, err := o.endpoint(e)
		p.Add(err)
	}

	p.Check(o.Subscribers > 0, "subscribers: must be positive, got %d", o.Subscribers)
	p.Check(o.Topics > 0, "topics: must be positive, got %d", o.Topics)
	p.Check(o.Subscribers*o.Topics <= maxChannels, "subscribers, topics: %d subscribers in %d topics are more than %d channels", o.Subscribers, o.Topics, maxChannels)
	p.Check(o.Rate > 0, "rate: must be positive, got %v", o.Rate)
	p.Check(o.Duration > 0, "duration: must be positive, got %s", o.Duration)
	p.Check(len(o.Via) > 0, "via: is empty; use socket, grpc or both")
	for _, via := range o.Via {
		p.Check(via == viaSocket || via == viaGRPC, "via: %q is unknown; use socket or grpc", via)
	}

	_, err := url.ParseQuery(o.Params)
	p.Check(err == nil, "socket-params: %w", err)
	var params map[string]any
	err = json.Unmarshal([]byte(o.JoinParams), &params)
	p.Check(err == nil && params != nil, `join-params: not a JSON object such as {"token":"abc"}`)
	return p.Err()
}

func (o *Options) via(how string) bool { return slices.Contains(o.Via, how) }

// endpoint returns the URL of the WebSocket of an edge.
func (o *Options) endpoint(edge string) (string, error) {
	if !strings.Contains(edge, "://") {
		edge = "ws://" + edge
	}
	u, err := url.Parse(edge)
	if err != nil {
		return "", fmt.Errorf("edge: %w", err)
	}

	switch u.Scheme {
	case "http":
		u.Scheme = "ws"
	case "https":
		u.Scheme = "wss"
	}
	otherScheme := u.Scheme != "ws" && u.Scheme != "wss"
	if otherScheme || u.Host == "" {
		return "", fmt.Errorf("edge: %q is neither HOST:PORT nor a URL such as wss://chat.example.com/socket", edge)
	}

	if u.Path == "" || u.Path == "/" {
		u.Path = "/socket"
	}
	u.Path = strings.TrimSuffix(strings.TrimSuffix(u.Path, "/"), "/websocket") + "/websocket" // like phoenix.js

	params, err := url.ParseQuery(o.Params)
	if err != nil {
		return "", fmt.Errorf("socket-params: %w", err)
	}
	query := u.Query()
	if o.TokenFile != "" {
		query.Del("token") // each connection adds the current one
	}
	maps.Copy(query, params)
	query.Set("vsn", "2.0.0")
	u.RawQuery = query.Encode()
	return u.String(), nil
}
