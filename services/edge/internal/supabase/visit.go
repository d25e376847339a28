package supabase

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/session"
)

// visit is the connection of a session that exists for one broadcast. It implements
// [session.Conn].
type visit struct {
	// Static after construction.
	id      uint64
	ref     string        // of all its messages
	changed chan struct{} // capacity one: a field below has changed

	paused, joined, left atomic.Bool
	failure              atomic.Pointer[failure] // the first
}

func newVisit(id uint64, ref int) *visit {
	return &visit{id: id, ref: strconv.Itoa(ref), changed: make(chan struct{}, 1)}
}

// publish joins, pushes and leaves. It waits for the end of the channel and not for a reply
// to the push, because a handler need not send one.
func (v *visit) publish(ctx context.Context, s *session.Session, m message, token string) *failure {
	defer s.Closed()
	send := func(event, payload string) {
		s.Message(wsframe.Text, fmt.Appendf(nil, `[%q,%q,%s,%q,%s]`, v.ref, v.ref, phx.Text(m.topic()), event, payload))
	}
	send(channel.EventJoin, fmt.Sprintf(`{"config":{"private":%t,"broadcast":{"ack":true},"presence":{"enabled":false}},"access_token":%s}`,
		m.Private, phx.Text(strings.ToValidUTF8(token, "?"))))
	if f := v.wait(ctx, &v.joined); f != nil {
		return f
	}
	s.Message(wsframe.Binary, m.frame(v.ref))
	if f := v.wait(ctx, &v.joined); f != nil {
		return f
	}
	send(channel.EventLeave, "{}")
	return v.wait(ctx, &v.left)
}

// wait returns when a state is reached and the session accepts the next message.
func (v *visit) wait(ctx context.Context, state *atomic.Bool) *failure {
	for v.failure.Load() == nil && (!state.Load() || v.paused.Load()) {
		select {
		case <-v.changed:
		case <-ctx.Done():
			v.fail(channel.ErrTimeout.Error())
		}
	}
	return v.failure.Load()
}

func (v *visit) notify() {
	select {
	case v.changed <- struct{}{}:
	default:
	}
}

// fail records the reason of an error, and reports whether it is the first.
func (v *visit) fail(reason string) bool {
	defer v.notify()
	status := http.StatusForbidden
	switch reason {
	case channel.ErrUnavailable.Error():
		status = http.StatusServiceUnavailable
	case channel.ErrOverloaded.Error():
		status = http.StatusTooManyRequests
	case channel.ErrTimeout.Error():
		status = http.StatusGatewayTimeout
	case "join crashed", "channel_crash":
		status = http.StatusBadGateway
	}
	return v.failure.CompareAndSwap(nil, fail(status, "%s", cmp.Or(reason, "rejected")))
}

// ID implements [session.Conn].
func (v *visit) ID() uint64 { return v.id }

// Send implements [session.Conn]. It ignores the events of the topic.
func (v *visit) Send(f wsframe.Frame) {
	if f.Op() != wsframe.Text || bytes.HasPrefix(f.Payload(), []byte("[null,null,")) {
		return
	}
	m, err := phx.V2.Decode(f.Payload(), false)
	reply := phx.Members(m.Payload, "status", "response")
	switch event, _ := m.Event.Text(); {
	case err != nil, event == channel.EventError:
		v.fail(reasonOf(m.Payload))
	case event == channel.EventClose:
		v.left.Store(true)
	case event != channel.EventReply:
	case phx.Term(reply[0]) == phx.Text(phx.StatusOK):
		v.joined.Store(true)
	default:
		v.fail(reasonOf(reply[1]))
	}
	v.notify()
}

func reasonOf(payload []byte) string {
	reason, _ := phx.Term(phx.Members(payload, "reason")[0]).Text()
	return reason
}

// Close implements [session.Conn].
func (v *visit) Close(wsframe.Code, string) bool { return v.fail(channel.ErrUnavailable.Error()) }

// Pause implements [session.Conn].
func (v *visit) Pause() { v.paused.Store(true) }

// Resume implements [session.Conn].
func (v *visit) Resume() {
	v.paused.Store(false)
	v.notify()
}

// Unlisted is the [session.PresenceTracker] of requests: their senders are not online.
type Unlisted struct{}

// Enter implements [session.PresenceTracker].
func (Unlisted) Enter(string, session.Watcher, int, *session.Presence) {}

// Track implements [session.PresenceTracker].
func (Unlisted) Track(string, session.Watcher, session.Presence) {}

// Untrack implements [session.PresenceTracker].
func (Unlisted) Untrack(string, session.Watcher) {}

// Leave implements [session.PresenceTracker].
func (Unlisted) Leave(string, session.Watcher, bool) {}
