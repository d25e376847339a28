package uplink

import "testing"

// connect attaches a stream to a router that reports a view with the given owners, and holds an election.
func (f *fleet) connect(id string, owners ...string) *routerStream {
	stream := newRouterStream(false, 1<<20, nil)
	stream.id, stream.incarnation, stream.view = id, 1, decodeView(viewOf(owners...))
	f.attach(stream)
	f.elect()
	return stream
}

func TestMostReportedViewIsAdopted(t *testing.T) {
	f := newFleet()
	small, large := f.connect("a", "a").view, f.connect("b", "a", "b", "c").view
	if f.adopted.hash != large.hash {
		t.Error("with equal votes, the larger view must be adopted")
	}

	c := f.connect("c", "a")
	if f.adopted.hash != small.hash {
		t.Error("the view of the majority must be adopted")
	}

	f.detach(c)
	if changed := f.elect(); !changed || f.adopted.hash != large.hash {
		t.Error("a disconnected router must not count")
	}
}
