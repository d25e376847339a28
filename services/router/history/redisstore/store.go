// Package redisstore keeps the histories of topics in Redis or Valkey.
//
// The scripts in this folder are the only code that writes a history. Its keys are in
// docs/decisions/stored-formats.md, and docs/decisions/0021-histories-in-redis.md has the reasons.
//
// An append becomes a call of a script (append.go, call.go), waits in the queue of its primary (queue.go), and travels
// to Redis in a pipeline (send.go). In the background, the checker keeps the store connected (checker.go), and the
// verifier looks for acknowledged messages that Redis has lost (verify.go).
//
// The comments use these terms:
//
//   - The head of a history is the position of its latest message. Redis stores it in a key of its own.
//   - The tail is the router's list of the latest messages' sizes, times and keys, with which it plans an append.
//   - The root of a topic is the prefix of its Redis keys. A record is the Redis key that remembers an idempotency key.
//   - A history is lost if Redis may lack a message that this router has acknowledged.
//   - To end a history is to replace it with an empty one in a new epoch, so that its clients refetch their state.
//   - A mark is the number of this router's latest write, which Redis stores with that write. A unit is a group of keys
//     that share one mark. The ledger remembers the writes; its package explains how a lower mark reveals lost ones.
//   - A probe is the append with which the checker tests a primary. The store's problem is the error of the last check.
//   - A generation lasts until the checker finds that histories may have changed without a call, as in a failover.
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

	"github.com/skein-mesh/skein/internal/redis"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/ledger"
)

const (
	callTimeout = redis.CallTimeout
	// readTimeout is the maximum time of a read.
	readTimeout = 2 * callTimeout
	// shareTime is the maximum time for which a read waits for a call of [Store.Last], which queues behind publishes.
	shareTime = 20 * time.Millisecond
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
	// that it continues the histories that were stored without a name.
	Fleet, Cluster string
	// Shared is set if owners in other sites may append, too. No owner then knows the latest
	// message, so a history survives a failover only with Replicas.
	Shared bool
	Dialer redis.Dialer // nil for TCP
	// Writers is set by the router. Without it, the store assumes that nobody else appends to its topics.
	Writers *history.Writers
}

// Store implements [history.Store]. Its methods may be called concurrently.
//
// A store has no client until [Store.Run] has connected, and always has one afterwards. Calls use that client even
// while [Store.Problem] reports a failed check, because other primaries may still work.
//
// The store reports an append as successful only after its ledger has recorded the write. If Redis later turns out to
// lack that write, the store ends the topic's history, so that no client resumes across the missing messages.
type Store struct {
	options        Options
	server         *redis.Server
	hosts          string           // the addresses of Redis, for errors and logs
	now            func() time.Time // gives messages their timestamps
	redialInterval time.Duration    // the constant of that name, except in tests
	// markID is random, so that no two stores share a mark. serverMarkKey is the key of the mark of [ledger.Server].
	markID, serverMarkKey string

	// Each of these parts has its own lock.
	queues    queues
	heads     heads
	tails     tails
	ledger    *ledger.Ledger
	witnesses witnesses
	expiring  expiringRecords
	clock     clock

	// failure is the error of the latest call that has failed since the last check. It requests another check.
	failure atomic.Pointer[error]
	// appended is set by each append, so that a router that writes keeps its registration fresh.
	appended atomic.Bool
	// possibleLosses counts the reasons to fear lost writes, other than a new generation. Whenever it changes, the
	// verifier compares all marks.
	possibleLosses atomic.Uint64
	// clientOutdated makes the checker replace the client, even if the client works.
	clientOutdated atomic.Bool
	// announcementDue is set when lost histories have ended. It requests a check, which notifies the other routers.
	announcementDue atomic.Bool
	// loadingScript contains the primaries to which a read is sending the source of its script.
	loadingScript sync.Map
	// connMu keeps conn from being replaced, and then closed, while a pipeline acquires it.
	connMu sync.Mutex

	// Only the checker changes these fields. conn is nil until it has connected.
	conn         atomic.Pointer[conn]
	firstAttempt chan struct{} // closed when the first attempt to connect has ended
	health       history.Health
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
	o.Writers = cmp.Or(o.Writers, history.NewWriters(""))

	s := &Store{options: o, server: server, hosts: strings.Join(options.InitAddress, ","), markID: rand.Text()}
	s.serverMarkKey = s.root("0") + ":mark:" + s.markID + ":all"
	s.ledger = ledger.New(ledgerTopics)
	s.queues = queues{store: s, running: map[queueID]*queue{}, topics: map[string][]*queuedCall{}}

	s.firstAttempt = make(chan struct{})
	s.layout.Store(&layout{})
	s.now = time.Now
	s.redialInterval = redialInterval
	s.problem.Store(new(s.explain(errors.New(history.NotConnectedYet)).Error()))
	s.identity.Store(new(""))
	return s, nil
}

// Certificates describes the certificate files for the connection to Redis.
func (s *Store) Certificates() []tlsfiles.Expiry { return s.server.Certificates() }

// Writers implements [history.Store].
func (s *Store) Writers() *history.Writers { return s.options.Writers }

// Problem implements [history.Store].
func (s *Store) Problem() string { return *s.problem.Load() }

// Reach returns how many primaries of Redis respond. Both numbers are 0 until the store has connected.
func (s *Store) Reach() (reached, primaries int) { return s.health.Reach() }

// SetupFindings describes the unsafe settings that the latest check of Redis has found.
func (s *Store) SetupFindings() []*adminv1.Finding { return s.health.Findings(s.options.Replicas) }

// Generation changes when histories may have changed without a call: after an outage, a
// restart, a failover or a loss of all data.
func (s *Store) Generation() uint64 { return s.generation.Load() }

// noteFailure requests an early check, which shows whether the error of a call affects the whole store.
func (s *Store) noteFailure(topic string, err error) {
	s.failure.Store(new(fmt.Errorf("topic %q: %w", topic, err)))
}

// Run implements [history.Store].
func (s *Store) Run(ctx context.Context) error {
	newChecker(s).run(ctx)
	return nil
}
