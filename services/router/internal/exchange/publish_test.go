package exchange

import (
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
	"github.com/skein-mesh/skein/services/router/internal/publish"
)

type gapCounter struct {
	Bridge

	gaps int
}

func (c *gapCounter) Refused(int) { c.gaps++ }

// newPipeline returns a pipeline without histories and receivers, which can only refuse.
func newPipeline(opts Options) *pipeline {
	opts.Now = time.Now
	return &pipeline{locks: newLocks(&opts, nil, nil), opts: &opts, members: ownership.NewMembers("r1", nil)}
}

type lastResult struct{ publish.Outcome }

func (r *lastResult) Done(_ uint64, o publish.Outcome) { r.Outcome = o }

func TestFailureIsUncertainIfAnEarlierOwnerHadThePublish(t *testing.T) {
	for _, c := range []struct {
		sent bool
		err  meshv1.PublishError
		want bool
	}{{true, publish.Unavailable, true}, {true, publish.Accepted, false}, {false, publish.Unavailable, false}} {
		got := &lastResult{}
		r := publish.Request{Publish: &meshv1.Publish{}, Origin: got, Sent: c.sent}
		newPipeline(Options{}).acknowledge(r, publish.Outcome{Error: c.err})
		if got.Uncertain != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestRefusedPublishOfAnotherSiteIsAGapWhateverItsOrigin(t *testing.T) {
	for _, c := range []struct {
		site string
		err  meshv1.PublishError
		want int
	}{{"east", publish.Unavailable, 1}, {"east", publish.Accepted, 0}, {"", publish.Unavailable, 0}} {
		bridge := &gapCounter{}
		p := newPipeline(Options{Bridge: bridge})
		p.notDelivered(publish.Request{Publish: &meshv1.Publish{Site: c.site}}, publish.Outcome{Error: c.err})
		if bridge.gaps != c.want {
			t.Errorf("%+v: %d gaps", c, bridge.gaps)
		}
	}
}
