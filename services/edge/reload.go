package edge

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/node"
	"github.com/skein-mesh/skein/internal/steps"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// Node returns the edge as operators see it.
func (e *Edge) Node() *node.Node { return e.node }

// Reload replaces the settings, and applies them to the open connections. cfg must be valid. Options
// that need a restart keep their values. After an error, nothing has changed. Reload returns when the
// channels and sockets that are not allowed any more have ended. Those that need a new decision follow later.
func (e *Edge) Reload(ctx context.Context, cfg Config) error {
	e.reloading.Lock()
	defer e.reloading.Unlock()

	old := e.current()
	conf.Pin(&cfg, &old.Config)
	samePaths := slices.EqualFunc(cfg.mounts(), e.clients.mounts, func(m Mount, p *mountServer) bool { return m.Path == p.path })
	if !samePaths {
		return errors.New("mounts: a change of their paths needs a restart")
	}

	next, err := e.newSettings(cfg)
	if err != nil {
		return err
	}
	useTokens, err := e.tokens.Prepare(ctx, cfg.Sockets.Config)
	if err != nil {
		return err
	}

	useTokens() // first, so that no new rule rejects a token for lack of its key
	e.use(next)
	if !slices.Equal(cfg.TokenVolatileClaims, old.TokenVolatileClaims) {
		e.rejected.ForgetRenewals()
	}
	steps.ClaimsOf(e.rejected).ForgetMisses()

	e.review.replaced(old.names)
	eventsChanged := cfg.EventsHandler != "" && !reflect.DeepEqual(cfg.BackendEvents, old.BackendEvents)
	e.review.all(ctx, session.Change{Events: eventsChanged})
	return nil
}

// use puts settings into effect, and adjusts the state that depends on them.
func (e *Edge) use(s *settings) {
	e.settings.Store(s)
	e.balancing.hints.SetGroup(s.Group, time.Now())

	e.node.Share("topics with a history", s.names.HistoryTopics())
	e.node.Share("supabase", strconv.FormatBool(s.Supabase))
	for _, m := range s.mounts {
		if !m.WebSocketOnly {
			e.node.Share("longpoll-binary of "+m.Path, strconv.FormatBool(m.LongPollBinary))
			e.node.Share("longpoll-window of "+m.Path, m.LongPollWindow.String())
		}
	}

	e.sessions.Budget.SetReplayBytes(cmp.Or(int(s.ReplayBytes), session.DefaultReplayBytes))
	e.presence.Reloaded(s.PresenceInterval)
	e.admission.addresses.SetLimit(s.SocketsPerIP, func(yield func(netip.Addr) bool) {
		for c := range e.clients.conns {
			if info := c.Conn.Info(); !info.Closing && !yield(info.Address) {
				return
			}
		}
	})
	e.admission.users.SetLimit(s.MaxConnectionsPerUser, e.clients.connsByUser)
	e.reporter.Changed()
}
