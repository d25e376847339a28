package exchange

import (
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/publish"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// abilities are the optional methods of [Options.Bridge] and [Options.Trace]. These interfaces cannot grow, because
// other programs implement them. A field is nil if its methods are missing.
type abilities struct {
	// The bridge may prove that a history has the messages of other sites, limit the rate of publishes, and learn which
	// publishes of other sites were refused here.
	sites    topiclog.Sites
	capacity fanout.Limited
	refusals publish.RefusalWatcher

	// The trace may record calls of the history store, and publishes whose idempotency key was already known.
	storeTrace  topiclog.Trace
	repetitions publish.RepetitionWatcher
}

func abilitiesOf(o Options) (a abilities) {
	a.sites, _ = o.Bridge.(topiclog.Sites)
	a.capacity, _ = o.Bridge.(fanout.Limited)
	a.refusals, _ = o.Bridge.(publish.RefusalWatcher)
	a.storeTrace, _ = o.Trace.(topiclog.Trace)
	a.repetitions, _ = o.Trace.(publish.RepetitionWatcher)
	return a
}
