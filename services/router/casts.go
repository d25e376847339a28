package router

import (
	"github.com/skein-mesh/skein/pkg/bridge"
	"github.com/skein-mesh/skein/pkg/cluster/serf"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/publish"
	"github.com/skein-mesh/skein/services/router/internal/sites"
	"github.com/skein-mesh/skein/services/router/internal/topiclog"
)

// A released interface cannot grow, so the parts of a router look for these methods at run time.
var (
	_ bridge.Reporter           = (*sites.Sites)(nil)
	_ fanout.ResumeCounter      = (*historyReader)(nil)
	_ leaver                    = (*serf.Serf)(nil)
	_ publish.RefusalWatcher    = (*sites.Sites)(nil)
	_ publish.RepetitionWatcher = spans{}
	_ seeker                    = (*serf.Serf)(nil)
	_ topiclog.Sites            = (*sites.Sites)(nil)
	_ topiclog.Trace            = spans{}
)
