package historystore

import (
	"context"
	"testing"

	"github.com/skein-mesh/skein/pkg/tlsfiles"
	"github.com/skein-mesh/skein/services/router/history"
)

type plain struct {
	history.Store

	problem string
}

func (p plain) Problem() string { return p.problem }

type identified struct{ plain }

func (identified) Identity() string { return "a" }

type documented struct{ identified }

func (documented) Invalidate(context.Context, func(string) bool) error { return nil }
func (documented) Generation() uint64                                  { return 7 }
func (documented) Forget(func(string) bool)                            {}
func (documented) Certificates() []tlsfiles.Expiry                     { return []tlsfiles.Expiry{{}} }

func TestAdaptUsesEachMethodThatAStoreHas(t *testing.T) {
	type abilities struct {
		identity              string
		invalidates           bool
		generation            uint64
		certificates, reached int
	}
	for given, want := range map[history.Store]abilities{
		plain{}:                {reached: 1},
		plain{problem: "down"}: {},
		identified{}:           {identity: "a", reached: 1},
		documented{}:           {identity: "a", invalidates: true, generation: 7, certificates: 1, reached: 1},
	} {
		s := Adapt(given)
		reached, _ := s.Reach()
		got := abilities{s.Identity(), s.Invalidator != nil, s.Failover.Generation(), len(s.Certificates()), reached}
		if got != want {
			t.Errorf("%#v: got %+v, want %+v", given, got, want)
		}
		if Adapt(s) != s {
			t.Errorf("%#v was adapted twice", given)
		}
	}
}

func TestAStoreThatIsStillConnectingIsNoFinding(t *testing.T) {
	for problem, want := range map[string]int{"": 0, "redis at a:6379: " + NotConnectedYet: 0, "connection refused": 1} {
		if got := Adapt(plain{problem: problem}).Findings(); len(got) != want {
			t.Errorf("%q: got %v, want %d findings", problem, got, want)
		}
	}
}
