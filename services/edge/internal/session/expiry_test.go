package session_test

import (
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

func TestASilentSocketEndsWithItsToken(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		limits := session.DefaultLimits()
		m := newMesh(t, limits)
		m.reload(t, protocol.MountOptions{Connect: protocol.ConnectToken}, namespace.Namespace{Topics: "*"})
		c := m.clientOf(1, protocol.Hello{Grant: &grant.Grant{User: "ada", Expires: time.Now().Add(time.Hour)}})

		pass(time.Hour + limits.Grace - time.Second)
		if code, _ := c.state(); code != 0 {
			t.Errorf("the socket has closed with %d in its grace time", code)
		}

		pass(time.Second)
		if code, _ := c.state(); code != wsframe.CodeGoingAway {
			t.Errorf("got the close code %d, want 1001", code)
		}
		c.hangUp()
	})
}
