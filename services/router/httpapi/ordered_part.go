package httpapi

import (
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/pkg/channel"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/router/internal/entrance"
)

// part has the messages of one call of PublishInOrder. It is the request that the interceptors see.
type part struct {
	tally    *tally
	messages []*routerv1.PublishRequest
	indexes  []int // of the messages in the HTTP request
}

var _ grpccall.Divisible = (*part)(nil)

// decode returns the part with the messages in texts, and refuses those that it cannot read. first is the index of
// the first one.
func (t *tally) decode(texts [][]byte, first int) *part {
	p := &part{tally: t}
	for i, text := range texts {
		m := new(routerv1.PublishRequest)
		if err := unmarshal(text, m); err != nil {
			t.refuse(first+i, status.New(codes.InvalidArgument, strings.TrimPrefix(err.Error(), "body: ")), unpassed)
			continue
		}
		p.messages = append(p.messages, m)
		p.indexes = append(p.indexes, first+i)
	}

	// If a reload allows a topic between two parts, its later messages must not overtake the refused ones.
	p.KeepTopics(func(topic string) bool { return !t.forbidden[topic] })
	return p
}

// GetMessages returns the messages, as the method of [routerv1.PublishInOrderRequest] does.
func (p *part) GetMessages() []*routerv1.PublishRequest { return p.messages }

// Stored lets [entrance.WarnOfOverflow] count the messages of all parts.
func (p *part) Stored() entrance.Stored { return p.tally.stored }

// KeepTopics implements [grpccall.Divisible]. It keeps an invalid topic for the service to reject, because no change of
// the key can cure that message.
func (p *part) KeepTopics(allowed func(topic string) bool) (forbidden int) {
	kept := 0
	for i, m := range p.messages {
		topic := m.GetTopic()
		if allowed(topic) || channel.ValidateTopic(topic) != nil {
			p.messages[kept], p.indexes[kept] = m, p.indexes[i]
			kept++
			continue
		}

		forbidden++
		p.tally.forbidden[topic] = true
		why := fmt.Sprintf("the API key does not allow the topic %.100q; add it to the topics of the key", topic)
		p.tally.refuse(p.indexes[i], status.New(codes.PermissionDenied, why), unpassed)
	}

	p.messages, p.indexes = p.messages[:kept], p.indexes[:kept]
	return forbidden
}

// record adds the results of the messages to the tally. It returns the first error that needs a retry.
func (p *part) record(results []*routerv1.PublishResult) (failure error) {
	t := p.tally
	for i, result := range results {
		index, e := p.indexes[i], result.GetError()
		if e == nil {
			t.published++
			t.cursors[index] = result.GetCursor()
			t.warning = cmp.Or(t.warning, result.GetWarning())
			continue
		}

		s := statusOf(e)
		if s.Code() == codes.InvalidArgument {
			t.refuse(index, s, passed)
			continue
		}

		t.uncertain = t.uncertain || !grpccall.NotPublished.In(s)
		if failure == nil {
			failure = s.Err()
		}
	}
	return failure
}
