package handlers

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/keyfile"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/services/router/internal/handlers/schedule"
	"github.com/skein-mesh/skein/services/router/internal/handlers/webhook"
)

const (
	// replacedTime is how long a handler that a reload has removed serves the edges and presence
	// instances that still need it, because they reload later or have calls in their queues.
	replacedTime = 10 * time.Minute
	// maxReplaced is the number of reloads within that time whose handlers are kept.
	maxReplaced = 16
	// eventsTimeout is the time that a backend has for a batch of events.
	eventsTimeout = 10 * time.Second
)

// Routes says which backend receives a call, and how. It is immutable.
//
// A reload creates new routes. These keep the replaced ones for some time, and fall back on them for a call that has
// no handler any more, because the processes of a fleet do not reload at the same moment.
type Routes struct {
	settings namespace.Settings
	topics   *namespace.Set
	patterns map[string]bool     // of the namespaces
	uses     map[string][]string // what each configured target serves; see [Config.uses]
	requests webhook.Settings
	calls    map[string]int    // the limit of each configured target
	queued   int               // the size of the queue for each target, in bytes
	metadata map[string]string // the headers for gRPC

	endAtTimeout bool // see [Config.EndAtTimeout]

	replaced []*Routes // the latest first; their own lists are empty
	expires  time.Time // set only in the elements of such a list
}

// NewRoutes reads the secrets of a valid configuration. topics are its effective namespaces. previous
// are the routes that the result will replace, or nil.
func NewRoutes(cfg Config, topics *namespace.Set, previous *Routes) (*Routes, error) {
	secrets, err := cfg.allSecrets()
	if err != nil {
		return nil, err
	}
	headers, err := cfg.headers()
	if err != nil {
		return nil, err
	}

	r := &Routes{
		settings: cfg.Settings,
		topics:   topics,
		patterns: map[string]bool{},
		uses:     cfg.uses(),
		metadata: metadataOf(headers),
		requests: webhook.Settings{Secrets: secrets, Headers: headers, FinalSlash: cfg.FinalSlash},
		calls:    cfg.calls(),
		queued:   cmp.Or(cfg.WaitBytes, DefaultWaitBytes),

		endAtTimeout: cfg.EndAtTimeout,
	}
	for _, n := range topics.All() {
		r.patterns[n.Topics] = true
	}
	if previous == nil {
		return r, nil
	}

	if err := keyfile.CheckChange(previous.requests.Secrets, secrets); err != nil {
		return nil, fmt.Errorf("handler-secret or handler-secret-file: %w", err)
	}

	if !reflect.DeepEqual(previous.settings, r.settings) {
		old := *previous
		old.replaced = nil
		old.expires = time.Now().Add(replacedTime)
		r.replaced = []*Routes{&old}
	}
	r.replaced = append(r.replaced, previous.replaced...)
	r.replaced = slices.DeleteFunc(r.replaced, (*Routes).expired)
	r.replaced = r.replaced[:min(len(r.replaced), maxReplaced)]
	return r, nil
}

func (r *Routes) expired() bool { return time.Now().After(r.expires) }

// latest returns the newest routes that fit, among r and the replaced ones that have not expired, or else nil.
func (r *Routes) latest(fits func(*Routes) bool) *Routes {
	if fits(r) {
		return r
	}
	for _, old := range r.replaced {
		if !old.expired() && fits(old) {
			return old
		}
	}
	return nil
}

// forTarget returns the routes whose secrets, headers and limits belong to a target. Those of a later
// configuration must not reach a backend that it has removed.
func (r *Routes) forTarget(target string) *Routes {
	if found := r.latest(func(r *Routes) bool { return r.uses[target] != nil }); found != nil {
		return found
	}
	return &Routes{queued: r.queued}
}

// limitsOf returns the limits of a target. One that is no longer configured gets one call at a time.
func (r *Routes) limitsOf(target string) schedule.Limits {
	return schedule.Limits{Calls: max(r.calls[target], 1), Bytes: r.queued}
}

// route selects the backend and the timeout of one call.
type route struct {
	kind    *callstream.Kind
	target  string // with its password, so redact it for output; empty if none is configured
	missing string // the missing setting, if target is empty
	timeout time.Duration
	topics  string // of the namespace; empty for other calls
}

func (r *Routes) connect(kind *callstream.Kind) route {
	if found := r.latest(func(r *Routes) bool { return r.settings.ConnectHandler != "" }); found != nil {
		return route{kind: kind, target: found.settings.ConnectHandler, timeout: found.settings.ConnectTimeout}
	}
	return route{kind: kind, missing: "connect_handler"}
}

func (r *Routes) events() route {
	if found := r.latest(func(r *Routes) bool { return r.settings.EventsHandler != "" }); found != nil {
		return route{kind: callstream.Events, target: found.settings.EventsHandler, timeout: eventsTimeout}
	}
	return route{kind: callstream.Events, missing: "events_handler"}
}

// topic returns the route to the handler of a topic's namespace.
func (r *Routes) topic(kind *callstream.Kind, topic string) route {
	var n *namespace.Namespace
	handles := func(r *Routes) bool {
		n = r.topics.Of(topic)
		return n != nil && n.CallsHandler()
	}
	if r.latest(handles) != nil {
		return route{kind: kind, target: n.Handler, timeout: n.Timeout, topics: n.Topics}
	}
	return route{kind: kind, missing: fmt.Sprintf("handler for topic %q", topic)}
}

// join returns the route of a join. The edge may already have a namespace that this router lacks, so that the topic
// matches another one here. The join is then routed only if both have the same handler, because the wrong handler
// could admit a client that the right one rejects.
func (r *Routes) join(topic string, atEdge callstream.Namespace) route {
	to := r.topic(callstream.Join, topic)
	if to.target == "" || atEdge.Topics == "" {
		return to
	}

	knownHere := r.latest(func(r *Routes) bool { return r.patterns[atEdge.Topics] }) != nil
	if knownHere || atEdge.Calls(to.target) {
		return to
	}
	return route{kind: to.kind, missing: fmt.Sprintf("namespace %q", atEdge.Topics)}
}
