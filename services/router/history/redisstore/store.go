// Package redisstore keeps the histories of topics in Redis or Valkey.
//
// The scripts in this folder are the only code that writes a history. Its keys are in
// docs/decisions/stored-formats.md, and docs/decisions/0021-histories-in-redis.md has the reasons.
package redisstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/pkg/redis"
	"github.com/skein-mesh/skein/pkg/tlsfiles"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/router/internal/historystore"
	"github.com/skein-mesh/skein/services/router/internal/ledger"
)

const (
	callTimeout = redis.CallTimeout
	// readTimeout is the maximum time of a read.
	readTimeout = 2 * callTimeout
	// maxWait is the maximum time for which a publish waits behind others while Redis responds.
	maxWait = 3 * callTimeout
	// firstConnectTime is the maximum time for which a call waits for the first attempt to connect.
	firstConnectTime = 2 * callTimeout
	// checkInterval is the time between two checks of a store that works.
	checkInterval = 3 * time.Second
	// retryInterval is the time between two checks while calls fail.
	retryInterval = 500 * time.Millisecond
	// redialInterval is the time between two new connections while the present one responds. They show whether the
	// address leads to another server now, and they use the present certificates.
	redialInterval = 15 * time.Second
	// defaultCluster is also the default of the option cluster.
	defaultCluster = "skein"
)

// Options configure a store.
type Options struct {
	Address string // see [redis.Options]
	// Replicas is the number of replicas that must have a publish before it is appended.
	Replicas int
	// TLS is used with rediss://. By default, the certificates of the system are trusted.
	TLS *tls.Config
	Log *slog.Logger
	// Stores share their histories only if Fleet and Cluster are equal. A Fleet is part of all
	// keys. A Cluster is only part of them if another cluster has used the topic first, so
	// that it continues the histories of releases that had no names.
	Fleet, Cluster string
	// Shared is set if owners in other sites may append, too. No owner then knows the latest
	// message, so a history survives a failover only with Replicas.
	Shared bool
	Dialer redis.Dialer // nil for TCP
	// Writers is set by the router. Without it, the store assumes that nobody else appends to its topics.
	Writers *historystore.Writers
	// Link may be nil.
	//
	// Deprecated: Call [Store.AppendGathering], [Store.Reach] and [Store.SetupFindings].
	Link *historystore.Link
}

// Store implements [history.Store].
type Store struct {
	options        Options
	server         *redis.Server
	hosts          string
	now            func() time.Time // for the times of messages
	redialInterval time.Duration    // redialInterval, except in tests
	// markID is random. It names the marks of this store, of which serverMarkKey is the one of [ledger.Server].
	markID, serverMarkKey string

	queues          queues
	heads           heads
	tails           tails
	ledger          *ledger.Ledger
	witnesses       witnesses
	expiring        expiringRecords
	clock           clock
	failure         atomic.Pointer[error] // of a call since the last check
	appended        atomic.Bool           // a publish, since the last registration
	possibleLosses  atomic.Uint64         // how often all marks had to be verified, apart from a new generation
	clientOutdated  atomic.Bool           // the client must be replaced, although it works
	announcementDue atomic.Bool           // lost histories have ended, which the next check tells the other routers
	loadingScript   sync.Map              // the primaries to which a read is sending its script
	connMu          sync.Mutex            // keeps conn unchanged while a pipeline acquires it

	// Only the checker changes these.
	conn         atomic.Pointer[conn] // nil until Run has connected
	firstAttempt chan struct{}        // closed when its first attempt has ended
	health       *historystore.Health
	layout       atomic.Pointer[layout]
	problem      atomic.Pointer[string]
	identity     atomic.Pointer[string]
	generation   atomic.Uint64
	noInfo       atomic.Bool // scripts must not call INFO
}

// Open returns a store. It connects when Run is called.
func Open(o Options) (*Store, error) {
	server, options, err := redis.NewServer(o.Address, o.Log)
	if err != nil {
		return nil, err
	}
	o.Fleet = url.QueryEscape(o.Fleet)
	o.Cluster = url.QueryEscape(cmp.Or(o.Cluster, defaultCluster))
	o.Writers = cmp.Or(o.Writers, historystore.NewWriters(""))
	s := &Store{options: o, server: server, hosts: strings.Join(options.InitAddress, ","), markID: rand.Text()}
	s.serverMarkKey = s.root("0") + ":mark:" + s.markID + ":all"
	s.ledger = ledger.New(ledgerTopics)
	s.queues = queues{store: s, running: map[queueID]*queue{}, topics: map[string][]*queuedCall{}}
	s.health = new(historystore.Health)
	if o.Link != nil {
		s.health = &o.Link.Health
		o.Link.Append = s.AppendGathering
	}
	s.firstAttempt = make(chan struct{})
	s.layout.Store(&layout{})
	s.now = time.Now
	s.redialInterval = redialInterval
	s.problem.Store(new(s.explain(errors.New(historystore.NotConnectedYet)).Error()))
	s.identity.Store(new(""))
	return s, nil
}

// Certificates describes the certificate files for the connection to Redis.
func (s *Store) Certificates() []tlsfiles.Expiry { return s.server.Certificates() }

// Problem implements [history.Store].
func (s *Store) Problem() string { return *s.problem.Load() }

// Reach returns how many primaries of Redis respond. Both numbers are 0 until the store has connected.
func (s *Store) Reach() (reached, primaries int) { return s.health.Reach() }

// SetupFindings describes the unsafe settings that the latest check of Redis has found.
func (s *Store) SetupFindings() []*adminv1.Finding { return s.health.Findings(s.options.Replicas) }

// Generation changes when histories may have changed without a call: after an outage, a
// restart, a failover or a loss of all data.
func (s *Store) Generation() uint64 { return s.generation.Load() }

// noteFailure requests a check.
func (s *Store) noteFailure(topic string, err error) {
	s.failure.Store(new(fmt.Errorf("topic %q: %w", topic, err)))
}

// Run implements [history.Store].
func (s *Store) Run(ctx context.Context) error {
	newChecker(s).run(ctx)
	return nil
}
