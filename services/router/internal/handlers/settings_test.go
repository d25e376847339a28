package handlers

import (
	"maps"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/namespace"
)

func TestEachHandlerNeedsALimit(t *testing.T) {
	const app, other = "http://ann:hunter2@app/skein", "other:50051"
	handled := func(topics, handler string, calls int) namespace.Namespace {
		n := namespace.Namespace{Topics: topics, Join: namespace.JoinHandler, Push: namespace.PushDeny}
		n.Handler, n.HandlerCalls = handler, calls
		n.SetDefaults()
		return n
	}

	for name, c := range map[string]struct {
		calls      int
		connect    string
		namespaces []namespace.Namespace
		want       map[string]int
		problem    string
	}{
		"no handler":            {},
		"a namespace lacks one": {namespaces: []namespace.Namespace{handled("a", app, 0)}, problem: "`handler_calls: 8`"},
		"connects lack one": {
			connect: other, namespaces: []namespace.Namespace{handled("a", app, 4)}, problem: "open at other:50051.",
		},
		"a namespace states it for all calls of its handler": {
			connect: app, namespaces: []namespace.Namespace{handled("a", app, 4), handled("b", app, 0)},
			want: map[string]int{app: 4},
		},
		"the option applies to the others": {
			calls: 9, namespaces: []namespace.Namespace{handled("a", app, 20), handled("b", other, 0)},
			want: map[string]int{app: 20, other: 9},
		},
		"two namespaces disagree": {
			namespaces: []namespace.Namespace{handled("a", app, 4), handled("b", app, 5)}, problem: "share one limit",
		},
	} {
		cfg := Config{Settings: namespace.DefaultSettings(), Calls: c.calls}
		cfg.ConnectHandler, cfg.Namespaces = c.connect, c.namespaces

		switch err := cfg.Validate(); {
		case err == nil && c.problem == "":
			if got := cfg.calls(); !maps.Equal(got, c.want) {
				t.Errorf("%s: got the limits %v, want %v", name, got, c.want)
			}
		case err == nil, c.problem == "", !strings.Contains(err.Error(), c.problem),
			strings.Contains(err.Error(), "hunter2"):
			t.Errorf("%s: got %v, want %q without the password", name, err, c.problem)
		}
	}
}
