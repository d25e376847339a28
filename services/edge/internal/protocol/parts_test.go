package protocol

import (
	"errors"
	"reflect"
	"testing"
	"time"
	"unsafe"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

var (
	expiry     = time.Unix(1e9, 0)
	openRules  = rights.Rules{Namespace: &namespace.Namespace{Join: namespace.JoinOpen}}
	tokenRules = rights.Rules{Namespace: &namespace.Namespace{Join: namespace.JoinToken}}
)

func tokenOf(user string) *rights.Token {
	return rights.NewToken(&grant.Grant{User: user, Expires: expiry})
}

// stepAt returns a step of a guest's socket, with a grace time of one minute.
func stepAt(now time.Time) *step {
	return &step{Client: &Client{}, Env: Env{Settings: &Settings{Limits: Limits{Grace: time.Minute}}, Now: now}, fx: &Effects{}}
}

func TestChannelStaysInItsSizeClasses(t *testing.T) {
	if plain, more := unsafe.Sizeof(Channel{}), unsafe.Sizeof(extra{}); plain > 80 || more > 144 {
		t.Errorf("a channel has %d bytes and its extra %d, want at most 80 and 144", plain, more)
	}
}

func TestRepliesHaveNoJoinRefOnceTheClientMayJoinAgain(t *testing.T) {
	for p, want := range map[phase]phx.Term{joined: `"1"`, warned: phx.Null, detached: phx.Null} {
		h := header{ref: `"1"`, phase: p}
		if got := h.replyRef(); got != want || h.joinRef() != h.ref {
			t.Errorf("phase %d: replies have %s and endings %s, want %s and %s", p, got, h.joinRef(), want, h.ref)
		}
	}
}

func TestTrustedUser(t *testing.T) {
	inGrace, afterGrace := expiry.Add(-time.Second), expiry
	for name, c := range map[string]struct {
		access     access
		socket     identity
		graceStart time.Time
		want       string
		hasToken   bool
	}{
		"a guest":                        {access{}, identity{}, inGrace, "", false},
		"the join handler wins":          {access{user: "a", token: tokenOf("c")}, identity{user: "b"}, inGrace, "a", true},
		"the connect handler comes next": {access{token: tokenOf("c")}, identity{user: "b"}, inGrace, "b", true},
		"then the channel's token":       {access{token: tokenOf("c")}, identity{token: tokenOf("d")}, inGrace, "c", true},
		"then the socket's token":        {access{}, identity{token: tokenOf("d")}, inGrace, "d", false},
		"the channel's token has ended":  {access{token: tokenOf("c")}, identity{}, afterGrace, "", false},
		"the socket's token has ended":   {access{}, identity{token: tokenOf("d")}, afterGrace, "", false},
		"a handler's user remains":       {access{user: "a", token: tokenOf("c")}, identity{}, afterGrace, "a", false},
	} {
		token, user := c.access.trusted(&c.socket, openRules, c.graceStart)
		if user != c.want || (token != nil) != c.hasToken {
			t.Errorf("%s: got %q and a token: %v, want %q and %v", name, user, token != nil, c.want, c.hasToken)
		}
	}
}

func TestAccessEndsOrRequestsATick(t *testing.T) {
	graceEnd := expiry.Add(time.Minute)
	for name, c := range map[string]struct {
		access access
		rules  rights.Rules
		now    time.Time
		want   error
		wakeAt time.Time
	}{
		"within the grace time": {access{token: tokenOf("a")}, tokenRules, expiry, nil, graceEnd},
		"after it":              {access{token: tokenOf("a")}, tokenRules, graceEnd, grant.ErrExpired, time.Time{}},
		"under open rules":      {access{token: tokenOf("a")}, openRules, graceEnd, nil, time.Time{}},
		"a handler's decision":  {access{expires: expiry}, openRules, expiry, rights.ErrDecisionExpired, time.Time{}},
	} {
		s := stepAt(c.now)
		err := c.access.checkExpiry(s, c.rules)
		if !errors.Is(err, c.want) || !s.fx.WakeAt.Equal(c.wakeAt) {
			t.Errorf("%s: got %v and a tick at %v, want %v and %v", name, err, s.fx.WakeAt, c.want, c.wakeAt)
		}
	}
}

func TestTokenIsRequestedOnce(t *testing.T) {
	a := access{token: tokenOf("a")}
	for i, want := range []bool{false, true, false} {
		now := expiry.Add(time.Duration(i-1) * time.Second)
		if _, due := a.requestToken(stepAt(now), tokenRules); due != want {
			t.Errorf("%v after the expiry: due is %v, want %v", now.Sub(expiry), due, want)
		}
	}
}

func TestListingKeepsOnlyWhatCanChange(t *testing.T) {
	tracked := &Presence{Key: "a", Meta: []byte("{}"), ByClient: true}
	byHandler := &Presence{Key: "b", Meta: []byte("{}")}

	var l listing
	for _, c := range []struct {
		name        string
		entry, want *Presence
		listed      bool
	}{
		{"a track", tracked, tracked, true},
		{"an untrack", nil, &Presence{Key: "a", ByClient: true}, false},
		{"an entry of a handler", byHandler, nil, false},
	} {
		l.remember(c.entry, &namespace.Presence{}, Options{})
		if !reflect.DeepEqual(l.entry, c.want) || l.listed() != c.listed {
			t.Errorf("after %s: got %+v and listed: %v, want %+v and %v", c.name, l.entry, l.listed(), c.want, c.listed)
		}
	}
}

func TestJoinIsOverdueFromItsDeadline(t *testing.T) {
	for name, c := range map[string]struct {
		work *work
		want bool
	}{
		"no work":         {nil, false},
		"no join waits":   {&work{}, false},
		"it can wait":     {&work{replaceBy: expiry.Add(1)}, false},
		"at its deadline": {&work{replaceBy: expiry}, true},
	} {
		if got := c.work.joinOverdue(expiry); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
