package protocol_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/dialect"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
)

// A token of these tests is "eyJ" and its claims with single quotes. The claim iss stands for its key.
const (
	oldKey       = "eyJ{'sub':'ada','iss':'old','topics':['t:*']}"
	newKey       = "eyJ{'sub':'ada','iss':'new','topics':['t:*']}"
	otherUser    = "eyJ{'sub':'bob','iss':'new'}"
	otherTopics  = "eyJ{'sub':'ada','iss':'new','topics':['other']}"
	forged       = "eyJ forged"
	grace        = 30 * time.Second
	tokenRequest = `skein:token_expired {"grace_ms":30000}`
)

// scripted is a client whose effects succeed at once. It records what the client and operators see.
type scripted struct {
	t       *testing.T
	client  protocol.Client
	env     protocol.Env
	wakeAt  time.Time
	revoked func(*grant.Grant) bool
	holds   bool // The mesh does not confirm subscriptions yet.
	held    []protocol.Input
	seen    []string
}

func verifyScripted(token string) (*grant.Grant, error) {
	if token == "" || token == forged {
		return nil, grant.ErrInvalid
	}
	return grant.Parse([]byte(strings.ReplaceAll(strings.TrimPrefix(token, "eyJ"), "'", `"`)))
}

func connectScripted(t *testing.T, connect protocol.Connect, ns namespace.Namespace, token string) *scripted {
	t.Helper()
	start := time.Unix(1, 0)
	s := &scripted{t: t, env: protocol.Env{Now: start, Kicks: &kickLog{}, Settings: &protocol.Settings{
		Dialects: dialect.All(), Start: start, Tokens: true, Presence: true, Connect: connect,
		Limits: protocol.Limits{Channels: 9, Unanswered: 9, Waiting: 1 << 20, Grace: grace},
	}}}
	s.use(ns)
	g, _ := verifyScripted(token)
	s.client = protocol.NewClient(protocol.Hello{Grant: g})
	return s
}

func (s *scripted) use(ns namespace.Namespace) {
	ns.Topics = cmp.Or(ns.Topics, "t:*")
	ns.Join = cmp.Or(ns.Join, namespace.JoinOpen)
	ns.Push = cmp.Or(ns.Push, namespace.PushRelay)
	ns.SetDefaults()
	var err error
	if s.env.Namespaces, err = namespace.NewSet([]namespace.Namespace{ns}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *scripted) step(e protocol.Input) {
	var fx protocol.Effects
	checkedStep(&s.client, s.env, e, &fx)
	if at := fx.WakeAt; !at.IsZero() && (s.wakeAt.IsZero() || at.Before(s.wakeAt)) {
		s.wakeAt = at
	}
	for _, effect := range fx.Queue {
		s.execute(effect)
	}
}

func (s *scripted) execute(effect protocol.Effect) {
	switch e := effect.(type) {
	case *protocol.Subscribe:
		if s.holds {
			s.held = append(s.held, protocol.Subscribed{Channel: e.Channel})
		} else {
			s.step(protocol.Subscribed{Channel: e.Channel})
		}
	case *protocol.GoLive:
		s.step(protocol.Opened{Progressed: protocol.Progressed{Channel: e.Channel}})
	case protocol.CallJoin:
		s.step(protocol.JoinReplied{Channel: e.Channel})
	case protocol.Verify:
		g, err := verifyScripted(e.Token)
		s.step(protocol.Verified{Channel: e.Channel, Grant: g, Err: err})
	case protocol.Send:
		if m, err := phx.V2.Decode(e.Frame.Payload(), false); err == nil && !strings.Contains(string(m.Payload), `"status":"ok"`) {
			s.seen = append(s.seen, strings.Trim(string(m.Event), `"`)+" "+string(m.Payload))
		}
	case protocol.Close:
		s.seen = append(s.seen, fmt.Sprintf("close %d %s", e.Code, e.Reason))
	case protocol.Outdated:
		s.seen = append(s.seen, "outdated")
	case protocol.Renewed:
		if e.Changed != nil {
			s.seen = append(s.seen, fmt.Sprint("changed ", e.Changed))
		}
	case protocol.Unwatch:
		s.seen = append(s.seen, "unlisted")
	case protocol.Identify:
		if e.Channel == nil {
			s.seen = append(s.seen, "user "+e.User)
		}
	}
}

func (s *scripted) send(topic, event, token string) {
	m, err := phx.V2.Decode(fmt.Appendf(nil, `["1","2",%q,%q,{"token":%q,"name":"Ada"}]`, topic, event, token), false)
	if err != nil {
		s.t.Fatal(err)
	}
	s.step(protocol.Frame{Message: m})
}

func (s *scripted) reload(rejoin bool) {
	e := protocol.Reload{Revoked: s.revoked, Rejoin: rejoin, Tokens: map[string]protocol.Verified{}}
	for _, token := range s.client.UnusedTokens(s.env.Namespaces) {
		g, err := verifyScripted(token)
		e.Tokens[token] = protocol.Verified{Grant: g, Err: err}
	}
	s.step(e)
}

// removeKey revokes the tokens of one key, and restores all others.
func (s *scripted) removeKey(key string) {
	s.revoked = func(g *grant.Grant) bool { return string(g.Claim("iss")) == `"`+key+`"` }
	s.reload(false)
}

func (s *scripted) pass(d time.Duration) {
	end := s.env.Now.Add(d)
	for !s.wakeAt.IsZero() && !s.wakeAt.After(end) {
		s.env.Now, s.wakeAt = s.wakeAt, time.Time{}
		s.step(protocol.Tick{})
	}
	s.env.Now = end
}

// expect checks and forgets what was seen.
func (s *scripted) expect(when string, want ...string) {
	s.t.Helper()
	if !slices.Equal(s.seen, want) {
		s.t.Errorf("%s: got %q, want %q", when, s.seen, want)
	}
	s.seen = nil
}

func failure(reason string) string { return fmt.Sprintf(`phx_error {"reason":%q}`, reason) }

func TestAChannelFollowsItsNewNamespace(t *testing.T) {
	type ns = namespace.Namespace
	var (
		private = ns{Join: namespace.JoinToken}
		handled = ns{Join: namespace.JoinHandler, Handler: "a"}
		listed  = ns{Presence: namespace.Presence{Key: "params.name"}}
		changed = failure("rules changed")
	)
	for name, c := range map[string]struct {
		before, after ns
		socket, join  string   // These are tokens.
		want, later   []string // The client sees these at once, and at its turn to join again.
		joining       bool     // The reload comes before the reply to the join.
	}{
		"unchanged":                   {},
		"other rules for pushes":      {after: ns{Push: namespace.PushDeny}},
		"removed":                     {after: ns{Topics: "other"}, want: []string{changed}},
		"another dialect":             {after: ns{Dialect: namespace.DialectSupabase}, want: []string{changed}},
		"private, without a token":    {after: private, want: []string{failure("token required")}},
		"private, the socket's token": {after: private, socket: oldKey},
		"private, the join's token":   {after: private, join: oldKey},
		"private, the join decides":   {after: private, socket: oldKey, join: otherTopics, want: []string{failure("not allowed by token")}},
		"private, a forged token":     {after: private, socket: oldKey, join: forged, want: []string{failure("token invalid")}},
		"opened":                      {before: private, join: oldKey},
		"bound to its user":           {before: private, after: ns{Topics: "t:{sub}"}, join: oldKey},
		"bound to another user":       {after: ns{Topics: "t:{sub}"}, join: otherUser, want: []string{failure("not allowed for this user")}},
		"a handler for joins":         {after: handled, want: []string{"outdated"}, later: []string{changed}},
		"a moved handler":             {before: handled, after: ns{Join: namespace.JoinHandler, Handler: "b"}},
		"a removed handler":           {before: handled},
		"presence added":              {after: listed, want: []string{"outdated"}, later: []string{changed}},
		"presence removed":            {before: listed, want: []string{"unlisted"}},
		"joining, the same access":    {after: ns{Push: namespace.PushDeny}, joining: true},
		"joining, another access":     {after: private, socket: oldKey, joining: true, want: []string{changed}},
	} {
		t.Run(name, func(t *testing.T) {
			s := connectScripted(t, protocol.ConnectOpen, c.before, c.socket)
			s.holds = c.joining
			s.send("t:ada", "phx_join", c.join)
			s.expect("the join")
			s.use(c.after)
			s.reload(false)
			for _, result := range s.held {
				s.step(result)
			}
			if c.joining && len(s.seen) == 1 && strings.Contains(s.seen[0], "rules changed") {
				s.seen[0] = changed // It is the reason of the reply.
			}
			s.expect("the reload", c.want...)
			s.reload(true)
			s.expect("its turn", c.later...)
			joined := false
			for range s.client.Joined {
				joined = true
			}
			if ends := strings.Contains(fmt.Sprint(c.want, c.later), "phx_error"); joined == ends {
				t.Errorf("joined: %t", joined)
			}
		})
	}
}

func TestARemovedKeyEndsWhatItGranted(t *testing.T) {
	type ns = namespace.Namespace
	const (
		open, token, handler = protocol.ConnectOpen, protocol.ConnectToken, protocol.ConnectHandler
		closed               = "close 1001 token expired"
	)
	var (
		private = ns{Join: namespace.JoinToken}
		listed  = ns{Presence: namespace.Presence{Key: "claims.sub"}}
		asked   = []string{tokenRequest}
		expired = failure("token expired")
	)
	for name, c := range map[string]struct {
		connect             protocol.Connect
		ns                  ns
		socket, join, renew string   // These are tokens. The client sends the last one in the grace time.
		want, reply, later  []string // The client sees these at once, after its new token, and after the grace time.
	}{
		"an open channel":             {connect: token, socket: oldKey, want: asked, later: []string{closed}},
		"a private channel":           {connect: token, ns: private, socket: oldKey, want: asked, later: []string{expired, closed}},
		"a channel with a good token": {connect: token, ns: private, socket: oldKey, join: newKey, want: asked, later: []string{closed}},
		"a connect handler":           {connect: handler, socket: oldKey, want: asked, later: []string{closed}},
		"another key":                 {connect: token, socket: newKey},
		"only the token of the join":  {connect: token, ns: private, socket: newKey, join: oldKey, want: asked, later: []string{expired}},
		"a handler, but no token":     {connect: handler},
		"everybody may connect":       {connect: open, socket: oldKey},
		"an open presence list":       {connect: open, ns: listed, socket: oldKey, want: asked, later: []string{"unlisted", expired}},

		"renewed on an open channel":    {connect: token, socket: oldKey, renew: newKey, want: asked},
		"renewed on a private channel":  {connect: token, ns: private, socket: oldKey, renew: newKey, want: asked},
		"renewed with the join's token": {connect: token, ns: private, socket: oldKey, join: newKey, renew: newKey, want: asked},
		"renewed with a forged token": {
			connect: token, socket: oldKey, renew: forged, want: asked, later: []string{closed},
			reply: []string{`phx_reply {"response":{"reason":"token invalid"},"status":"error"}`},
		},
		"renewed for another user": {
			connect: token, socket: oldKey, renew: otherUser, want: asked, later: []string{closed},
			reply: []string{`phx_reply {"response":{"reason":"token of another user"},"status":"error"}`},
		},
		"claims that the handler has not seen": {
			connect: handler, socket: oldKey, renew: otherTopics, want: asked,
			reply: []string{"changed [iss topics]", "close 1001 authorization expired"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := connectScripted(t, c.connect, c.ns, c.socket)
			s.send("t:ada", "phx_join", c.join)
			s.pass(time.Minute)
			s.expect("before")
			s.removeKey("old")
			s.expect("the removal", c.want...)
			s.pass(grace - time.Second)
			s.reload(false) // It must neither repeat the notice nor extend the time.
			if c.renew != "" {
				s.send("t:ada", "skein:token", c.renew)
			}
			s.expect("the grace time", c.reply...)
			s.pass(time.Second)
			s.expect("its end", c.later...)
			s.pass(time.Hour)
			s.expect("later")
		})
	}
}

func TestTheGraceTimeOfASocket(t *testing.T) {
	const closed = "close 1001 token expired"
	for name, script := range map[string]func(s *scripted){
		"it also ends without a channel": func(s *scripted) {
			s.pass(grace)
			s.expect("its end", closed)
		},
		"a later join learns what remains": func(s *scripted) {
			s.pass(20 * time.Second)
			s.send("t:ada", "phx_join", "")
			s.expect("the join", `skein:token_expired {"grace_ms":10000}`)
		},
		"a message does not wait for the tick": func(s *scripted) {
			s.env.Now = s.env.Now.Add(grace)
			s.send("t:ada", "phx_join", "")
			s.expect("the join", closed)
		},
		"a restored key ends it": func(s *scripted) {
			s.send("t:ada", "phx_join", "")
			s.removeKey("none")
			s.pass(time.Hour)
			s.expect("with the key", tokenRequest)
			s.removeKey("old")
			s.pass(grace)
			s.expect("after another removal", tokenRequest, closed)
		},
		"the new token can be revoked too": func(s *scripted) {
			s.send("t:ada", "phx_join", "")
			s.send("t:ada", "skein:token", newKey)
			s.removeKey("new")
			s.pass(grace)
			s.expect("its end", tokenRequest, tokenRequest, closed)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := connectScripted(t, protocol.ConnectToken, namespace.Namespace{}, oldKey)
			s.removeKey("old")
			script(s)
		})
	}
}

func TestTheFirstKeysIdentifyASocket(t *testing.T) {
	s := connectScripted(t, protocol.ConnectToken, namespace.Namespace{}, "")
	s.client = protocol.NewClient(protocol.Hello{Unchecked: oldKey})
	g, _ := verifyScripted(s.client.Unchecked())
	s.step(protocol.Checked{Grant: g})
	s.expect("with keys", "user ada")
	if !s.client.HasToken() || s.client.Unchecked() != "" {
		t.Error("the token is still unchecked")
	}
	s.removeKey("old")
	s.pass(grace)
	s.expect("without its key", "close 1001 token expired")
}
