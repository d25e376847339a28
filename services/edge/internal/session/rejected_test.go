package session_test

import (
	"slices"
	"testing"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

func TestRejectedJoinsAreReportedWithTheirReason(t *testing.T) {
	var got []string
	limits := session.DefaultLimits()
	limits.Channels = 1
	m := newMeshOf(t, limits, session.Deps{Tokens: tokens{}, Rejected: func(topic, user, reason string) {
		got = append(got, topic+", "+user+", "+reason)
	}}, namespace.Namespace{Topics: "gate", Join: namespace.JoinToken}, namespace.Namespace{Topics: "open:*"})
	c := m.clientOf(1, protocol.Hello{User: "ann"})
	c.text(`["1","1","gate","phx_join",{"token":"expired"}]`)
	m.settle(c)
	c.text(`["2","2","other","phx_join",{}]`)
	m.settle(c)
	c.text(`["4","4","open:1","phx_join",{}]`)
	m.settle(c)
	c.text(`["3","3","open:2","phx_join",{}]`)
	m.settle(c)
	want := []string{"gate, ann, token expired", "other, ann, unmatched topic", "open:2, ann, too many channels joined"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestConnectionsCountWhileTheyLackARejectedTopic(t *testing.T) {
	limits := session.DefaultLimits()
	limits.Channels = 1
	m := newMeshOf(t, limits, session.Deps{}, namespace.Namespace{Topics: "open:*"})
	c := m.clientOf(1, protocol.Hello{})

	for _, step := range []struct {
		message string
		want    uint64
	}{
		{`["1","1","open:1","phx_join",{}]`, 0},
		{`["2","2","open:2","phx_join",{}]`, 1},
		{`["3","3","open:2","phx_join",{}]`, 1},
		{`["4","4","open:1","phx_join",{}]`, 1},
		{`["4","5","open:1","phx_leave",{}]`, 1},
		{`["6","6","open:2","phx_join",{}]`, 0},
		{`["7","7","unmatched","phx_join",{}]`, 1},
	} {
		c.text(step.message)
		m.settle(c)
		if got := m.shared.RejectedJoiners(); got != step.want {
			t.Errorf("after %s: got %d, want %d", step.message, got, step.want)
		}
	}
}
