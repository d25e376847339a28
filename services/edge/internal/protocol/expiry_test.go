package protocol_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// expiring returns a token of ada with further claims. The clock of a test begins at 1.
func expiring(seconds int, claims string) string {
	return fmt.Sprintf("eyJ{'sub':'ada','exp':%d%s}", 1+seconds, claims)
}

const closedByExpiry = "close 1001 token expired"

func TestAnExpiredTokenEndsWhatItOpened(t *testing.T) {
	type ns = namespace.Namespace
	const open, token, handler = protocol.ConnectOpen, protocol.ConnectToken, protocol.ConnectHandler
	var (
		private       = ns{Join: namespace.JoinToken}
		next          = expiring(3600, "")
		asked, closed = []string{tokenRequest}, []string{closedByExpiry}
	)
	for name, c := range map[string]struct {
		connect            protocol.Connect
		ns                 ns
		join, early, late  string   // These are tokens. The client pushes the last two before and after the expiry.
		want, reply, later []string // The client sees these at the expiry, after late, and after the grace time.
	}{
		"an open channel":       {connect: token, want: asked, later: closed},
		"a connect handler":     {connect: handler, want: asked, later: closed},
		"everybody may connect": {connect: open},
		"a private channel": {
			connect: token, ns: private, want: asked, later: []string{failure("token expired"), closedByExpiry},
		},

		"renewed in the grace time":   {connect: token, late: next, want: asked},
		"renewed behind a handler":    {connect: handler, late: next, want: asked},
		"renewed early":               {connect: token, early: next},
		"renewed early beside a join": {connect: token, ns: private, join: expiring(600, ""), early: next},
		"renewed early with other claims": {
			connect: handler, early: expiring(3600, ",'a':1"), want: asked, later: closed,
		},
		"renewed with other claims": {
			connect: handler, late: expiring(3600, ",'a':1"), want: asked,
			reply: []string{"changed [a]", "close 1001 authorization expired"},
		},
		"a channel renews its own token": {
			connect: handler, ns: private, join: expiring(3000, ",'a':1"), late: expiring(3600, ",'a':1"),
			want: asked, reply: []string{`skein:token_expired {"grace_ms":1000}`}, later: closed,
		},
		"renewed with the same token": {
			connect: token, late: expiring(60, ""), want: asked, later: closed,
			reply: []string{`phx_reply {"response":{"reason":"token expired"},"status":"error"}`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := connectScripted(t, c.connect, c.ns, expiring(60, ""))
			s.send("t:ada", "phx_join", c.join)
			if c.early != "" {
				s.send("t:ada", "skein:token", c.early)
			}
			s.pass(time.Minute - time.Second)
			s.expect("before")

			s.pass(time.Second)
			s.expect("the expiry", c.want...)

			s.pass(grace - time.Second)
			if c.late != "" {
				s.send("t:ada", "skein:token", c.late)
			}
			s.expect("the grace time", c.reply...)

			s.pass(time.Second)
			s.expect("its end", c.later...)
		})
	}
}

func TestAReloadThatDemandsTokensGivesTheGraceTime(t *testing.T) {
	s := connectScripted(t, protocol.ConnectOpen, namespace.Namespace{}, expiring(60, ""))
	s.send("t:ada", "phx_join", "")
	s.pass(time.Hour)

	s.env.Connect = protocol.ConnectToken
	s.reload(false)
	s.pass(grace - time.Second)
	s.expect("the grace time", tokenRequest)

	s.pass(time.Second)
	s.expect("its end", closedByExpiry)
}

func TestTheGraceTimeAfterAnExpiry(t *testing.T) {
	for name, script := range map[string]func(s *scripted){
		"ends without a channel": func(s *scripted) {
			s.step(protocol.Tick{})
			s.pass(time.Minute + grace)
			s.expect("its end", closedByExpiry)
		},
		"follows each token": func(s *scripted) {
			s.send("t:ada", "phx_join", "")
			s.pass(time.Minute)
			s.send("t:ada", "skein:token", expiring(120, ""))
			s.pass(time.Minute + grace)
			s.expect("its end", tokenRequest, tokenRequest, closedByExpiry)
		},
		"is not extended by a revocation": func(s *scripted) {
			s.send("t:ada", "phx_join", "")
			s.pass(time.Minute + grace - time.Second)
			s.removeKey("old")
			s.pass(time.Second)
			s.expect("its end", tokenRequest, closedByExpiry)
		},
		"accepts the renewal of a Supabase client": func(s *scripted) {
			s.use(namespace.Namespace{Dialect: namespace.DialectSupabase})
			s.send("t:ada", "phx_join", "")
			frame := fmt.Appendf(nil, `["1","3","t:ada","access_token",{"access_token":%q}]`, expiring(3600, ""))
			m, err := phx.V2.Decode(frame, false)
			if err != nil {
				s.t.Fatal(err)
			}

			s.step(protocol.Frame{Message: m})
			s.pass(time.Minute + grace)
			s.expect("after the first token")
		},
	} {
		t.Run(name, func(t *testing.T) {
			script(connectScripted(t, protocol.ConnectToken, namespace.Namespace{}, expiring(60, ",'iss':'old'")))
		})
	}
}
