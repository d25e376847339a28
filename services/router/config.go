package router

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/bridge"
	"github.com/skein-mesh/skein/internal/cluster"
	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/daemon"
	"github.com/skein-mesh/skein/internal/handleraddr"
	"github.com/skein-mesh/skein/internal/hostcheck"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/services/router/internal/api"
	"github.com/skein-mesh/skein/services/router/internal/attach"
	"github.com/skein-mesh/skein/services/router/internal/exchange"
	"github.com/skein-mesh/skein/services/router/internal/handlers"
	"github.com/skein-mesh/skein/services/router/internal/peers"
)

// Config has the settings of one router.
type Config struct {
	HTTP string `conf:"http" usage:"host:port of the JSON API for backends over HTTP, with TLS if tls-cert is set; empty disables it"`

	daemon.Config
	namespace.Settings `reload:"true"`
	Limits

	HistoryStore string `conf:"history-store" usage:"where message histories are kept: memory, or redis://host:6379/0, rediss:// with TLS, redis+sentinel://host:26379/master/0, redis+cluster://host:6379. With Redis or Valkey they survive crashes"`
	HistoryWait  int    `conf:"history-wait" usage:"number of Redis replicas that must have a message before it is delivered and acknowledged"`

	bridge.Options

	HandlerCA         string   `conf:"handler-tls-ca" usage:"PEM file with the certificate authorities of your handlers, which must differ from those of tls-ca. It applies to https:// and grpcs://, and turns on TLS for the gRPC targets without grpc://. Skein uses tls-cert as its client certificate. Empty trusts the authorities of the system"`
	HandlerSecret     []string `conf:"handler-secret" reload:"true" secret:"true" usage:"secret that signs requests to HTTP handlers as Standard Webhooks: whsec_ and at least 24 bytes in base64; list two while you replace one; empty sends no signature"`
	HandlerSecretFile string   `conf:"handler-secret-file" reload:"true" secret:"file" usage:"file with further secrets like handler-secret, one in each line; each reload reads it again"`
	HandlerHeaders    []string `conf:"handler-headers" reload:"true" secret:"true" usage:"headers for every call of every handler, each as Name: value, such as the API key of a gateway; gRPC handlers receive them as metadata"`
	HandlerFinalSlash bool     `conf:"handler-final-slash" reload:"true" usage:"end the paths of HTTP handlers with a slash, such as /join/; set it if your framework redirects to these paths"`

	HandlerEndAtTimeout bool `conf:"handler-end-at-timeout" reload:"true" usage:"end each call of a handler at its timeout, instead of keeping a slow push open; set it if your app cancels closed requests, and slow calls exhaust its connection pool. The broadcasts of a slow push are then lost"`
}

// Limits has the maximum sizes of queues and the maximum number of concurrent calls.
type Limits struct {
	EdgeBytes        conf.Size `conf:"edge-bytes" usage:"maximum size of the queue of messages for each edge; further messages are dropped"`
	PeerBytes        conf.Size `conf:"peer-bytes" usage:"maximum size of the queue of messages for each other router; further publishes are rejected, and further messages for its backends are dropped"`
	SubscriberBytes  conf.Size `conf:"subscriber-bytes" usage:"maximum size of the queue of messages for each subscription of a backend; above it, the subscription is closed"`
	BufferBytes      conf.Size `conf:"buffer-bytes" usage:"maximum size of publishes that are buffered while the owner of their topic changes; further publishes are rejected"`
	HistoryMemory    conf.Size `conf:"history-memory" usage:"maximum size of all histories in the memory of this process; above it, the topics that were quiet for the longest time lose their messages; 0 is half of the memory of the machine or container, and a quarter in skein serve"`
	HandlerCalls     int       `conf:"handler-calls" reload:"true" usage:"maximum number of open calls to each handler: the requests that your app serves at once, divided by the number of processes that call it. Further calls wait in Skein. It is required with a handler, unless a namespace states it for that handler; 0 states none"`
	HandlerWaitBytes conf.Size `conf:"handler-wait-bytes" reload:"true" usage:"maximum size of the calls that wait for one handler; above it, the calls of the largest sender are refused"`
}

// Default returns a configuration that works on one machine.
func Default() Config {
	return Config{
		Config:   daemon.Default("127.0.0.1:5000", "127.0.0.1:5001", 7946),
		Settings: namespace.DefaultSettings(),

		HistoryStore: MemoryStore,
		Limits: Limits{
			EdgeBytes: attach.DefaultQueueBytes, PeerBytes: peers.DefaultQueueBytes,
			SubscriberBytes: defaultSubscriberBytes, BufferBytes: exchange.DefaultBufferBytes,
			HandlerWaitBytes: handlers.DefaultWaitBytes,
		},
	}
}

// Validate returns all errors in c.
func (c Config) Validate() error {
	_, err := c.openStore(slog.New(slog.DiscardHandler), nil)
	if c.HistoryWait < 0 {
		err = errors.Join(err, fmt.Errorf("history-wait: must be 0 or more, got %d", c.HistoryWait))
	}
	return errors.Join(c.validateHTTP(), c.omittedKeys(), err, c.Config.Validate(), c.proxy().Validate(), c.Options.Validate(), c.Limits.Validate())
}

// Warnings returns the settings that are risky or have no effect.
func (c Config) Warnings() []conf.Warning {
	return slices.Concat(
		c.proxy().Unprotected(c.HandlerCA != ""), handleraddr.Warnings(c.Settings), c.sharedAuthority(), c.redisWarnings())
}

func (c Config) validateHTTP() error {
	if c.HTTP == "" {
		return nil
	}
	if _, _, err := cluster.SplitHostPort(c.HTTP); err != nil {
		return fmt.Errorf("http: %w", err)
	}
	exposed := !c.Insecure && !c.Enabled() && !hostcheck.Loopback(c.HTTP)
	if exposed {
		return fmt.Errorf("http: %s: not a loopback address, and TLS is not configured; "+
			"set tls-cert, tls-key and tls-ca, or set insecure if you trust the network", c.HTTP)
	}
	return nil
}

// omittedKeys returns an error if the HTTP API is open although nobody has said so. With TLS, it rejects callers
// without a key even if there are no keys. With insecure, the omission is reported for gRPC.
func (c Config) omittedKeys() error {
	if c.HTTP == "" || c.Enabled() || c.Insecure || !c.Omits("api-keys") {
		return nil
	}
	return apikey.Omission("http", c.HTTP)
}

// Validate returns all errors in l.
func (l Limits) Validate() error {
	var p conf.Problems
	check := func(name string, value conf.Size) {
		p.Check(value >= minLimit, "%s: must be at least %s, got %s", name, minLimit, value)
	}

	check("edge-bytes", l.EdgeBytes)
	check("peer-bytes", l.PeerBytes)
	check("subscriber-bytes", l.SubscriberBytes)
	check("buffer-bytes", l.BufferBytes)
	if l.HistoryMemory != 0 {
		check("history-memory", l.HistoryMemory)
	}

	p.Check(l.HandlerWaitBytes >= 0, "handler-wait-bytes: must be positive, got %d", l.HandlerWaitBytes)
	return p.Err()
}

// defaultSubscriberBytes has room for the largest batch that a backend can publish.
const defaultSubscriberBytes = 4 * api.DefaultQueueBytes

const minLimit conf.Size = 64 << 10 // one large message
