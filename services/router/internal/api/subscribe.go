package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/pkg/channel"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/fanout"
	"github.com/skein-mesh/skein/services/router/internal/handover"
)

// maxPatterns is the maximum number of patterns in one subscription.
const maxPatterns = 1000

// Subscribe implements skein.router.v1. A backend that reads too slowly receives an
// error and has to subscribe again, because it would not notice missing messages.
func (s *Server) Subscribe(req *routerv1.SubscribeRequest, stream routerv1.RouterService_SubscribeServer) error {
	var to handover.Stream = stream
	if warning := starWarning(req); warning != "" {
		to = warnedStream{stream, warning}
		s.warnings.add(warning, 1)
		defer s.warnings.add(warning, -1)
	}

	err := s.subscribe(req, to)
	if errors.Is(err, errInterrupted) && s.stopping() { // the other routers disconnect from one that has left
		return status.Errorf(codes.Unavailable, "router %s is leaving: subscribe again", s.config.ID)
	}
	return err
}

// subscribe passes a request with a resume token to package handover, and serves any other request itself.
func (s *Server) subscribe(req *routerv1.SubscribeRequest, stream handover.Stream) error {
	if req.ResumeToken != nil && s.config.Sessions != nil {
		if _, _, err := s.parse(req); err != nil {
			return err
		}
		return s.config.Sessions.Subscribe(req, stream)
	}

	// This subscription does not continue one of another router, so it has no cut: no point up to which that router
	// delivers the messages, and before which this one would have to skip them.
	source, err := s.open(req, false)
	if err != nil {
		return err
	}
	defer source.Close()

	if err := source.Establish(stream.Context()); err != nil {
		return err
	}

	err = stream.Send(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Subscribed{
		Subscribed: &routerv1.Subscribed{Router: s.config.ID},
	}})
	if err != nil {
		return err
	}
	return source.Run(tokenlessStream{stream, map[string]bool{}}, nil)
}

// tokenlessStream is the stream of a backend that uses no resume tokens. Erased messages are reported with Erased or
// with a second Resumed for their topic. Such a backend may ignore the former and does not expect the latter, so the
// stream ends with errInterrupted after Erased, and instead of a second Resumed.
type tokenlessStream struct {
	handover.Stream

	resumed map[string]bool // the topics that have had their Resumed
}

// Send implements [handover.Stream].
func (s tokenlessStream) Send(resp *routerv1.SubscribeResponse) error {
	if r := resp.GetResumed(); r != nil {
		if s.resumed[r.GetTopic()] {
			return errInterrupted
		}
		s.resumed[r.GetTopic()] = true
	}

	err := s.Stream.Send(resp)
	if err == nil && resp.GetErased() != nil {
		return errInterrupted
	}
	return err
}

// parse returns the filters of a request, and the feeds of its named topics.
func (s *Server) parse(req *routerv1.SubscribeRequest) ([]fanout.Filter, []*feed, error) {
	filters, bad := filtersOf(req)
	// filtersOf has already reported this limit. Returning here keeps feedsOf from processing an oversized list.
	if len(req.GetTopics()) > maxPatterns {
		return nil, nil, bad.err()
	}

	named, invalid := s.feedsOf(req)
	bad = append(bad, invalid...)
	if token := req.GetResumeToken(); !handover.IsToken(token) {
		bad = append(bad, badField("resume_token", "must be empty or the resume_token of a response, got %.100q", token)...)
	}

	if bad != nil {
		return nil, nil, bad.err()
	}
	return filters, named, nil
}

// feedsOf returns a feed for each topic that a request names exactly, without a trailing *. If a topic is listed
// several times, its entries share one feed, and the last cursor applies.
func (s *Server) feedsOf(req *routerv1.SubscribeRequest) ([]*feed, problems) {
	var bad problems
	feeds := map[string]*feed{}
	for i, t := range req.GetTopics() {
		f := cmp.Or(feeds[t.GetPattern()], newFeed(t.GetPattern()))
		if !strings.HasSuffix(f.topic, "*") {
			f.named = true
			feeds[f.topic] = f
		}
		if t.Since == nil {
			continue
		}

		field := fmt.Sprintf("topics[%d].since", i)
		at, invalid := parseCursor(t.GetSince(), field)
		if !f.named || !s.histories.Has(f.topic) {
			invalid = badField(field, "requires one topic with a history as pattern, got %q", t.GetPattern())
		}
		bad = append(bad, invalid...)
		f.resumes = true
		f.cursor = at
	}
	return slices.Collect(maps.Values(feeds)), bad
}

// ended returns the reason why the context of a stream ended, as a status.
func ended(ctx context.Context) error {
	cause := context.Cause(ctx)
	if s, ok := status.FromError(cause); ok {
		return s.Err()
	}
	return status.FromContextError(cause).Err()
}

// filtersOf returns filters of which at most one matches a topic.
func filtersOf(req *routerv1.SubscribeRequest) ([]fanout.Filter, problems) {
	topics := req.GetTopics()
	if n := len(topics); n == 0 || n > maxPatterns {
		return nil, badField("topics", "must be 1 to %d, got %d; the pattern * matches all topics", maxPatterns, n)
	}

	var bad problems
	filters := make([]fanout.Filter, 0, len(topics))
	for i, t := range topics {
		name, prefix := strings.CutSuffix(t.GetPattern(), "*")
		field := fmt.Sprintf("topics[%d].pattern", i)
		if !prefix {
			bad = append(bad, validateTopic(name, field)...)
		} else if len(name) > channel.MaxTopicLen {
			bad = append(bad, badField(field, "must be at most %d bytes before the *, got %d", channel.MaxTopicLen, len(name))...)
		}
		filters = append(filters, fanout.Filter{Name: name, Prefix: prefix})
	}
	return distinct(filters), bad
}

// distinct removes each filter whose topics another filter also matches. After sorting by
// name, such a filter follows the filter that replaces it.
func distinct(filters []fanout.Filter) []fanout.Filter {
	slices.SortFunc(filters, func(a, b fanout.Filter) int {
		if a.Name == b.Name && a.Prefix != b.Prefix {
			if a.Prefix {
				return -1
			}
			return 1
		}
		return cmp.Compare(a.Name, b.Name)
	})

	kept := filters[:0]
	for _, f := range filters {
		if n := len(kept); n > 0 {
			last := kept[n-1]
			underPrefix := last.Prefix && strings.HasPrefix(f.Name, last.Name)
			if f == last || underPrefix {
				continue
			}
		}
		kept = append(kept, f)
	}
	return kept
}

// run sends the messages of a subscription until it ends. Package handover closes last when the subscription moves to
// another router. run then sends what is queued, and returns. last may be nil.
func (s *Server) run(sub *subscriber, stream handover.Stream, last <-chan struct{}) error {
	ctx := stream.Context()
	var batch []delivery
	for more := true; more; {
		select {
		case <-ctx.Done():
			return ended(ctx)
		case <-sub.ended:
			return sub.reason
		case <-last:
			more = false
		case <-sub.out.Ready():
		}

		batch = sub.out.Take(batch)
		for _, d := range batch {
			var err error
			if d.feed != nil {
				d.feed.add(d.entry)
				err = s.flush(stream, d.feed)
			} else {
				err = sendMessage(stream, d.Message)
			}
			if err != nil {
				return err
			}
		}
	}

	// The select may have chosen last although the subscriber has ended too.
	sub.mu.Lock()
	defer sub.mu.Unlock()
	return sub.reason
}

func sendMessage(stream handover.Stream, b *meshv1.Broadcast) error {
	return stream.Send(&routerv1.SubscribeResponse{Kind: &routerv1.SubscribeResponse_Message{Message: message(b)}})
}
