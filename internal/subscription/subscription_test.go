package subscription

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// scripted is the stream of a router, and the application that records its effects.
type scripted struct {
	Stream

	steps, got []string
}

func (s *scripted) Subscribed(_ string, lost error) error {
	if lost != nil {
		s.got = append(s.got, "interrupted")
	}
	s.got = append(s.got, "confirmed")
	return nil
}

func (s *scripted) Gap(topic string) error {
	s.got = append(s.got, "gap:"+topic)
	return nil
}

func (s *scripted) Message(m *routerv1.Message) error {
	s.got = append(s.got, "message:"+m.GetTopic())
	return nil
}

func (s *scripted) open(_ context.Context, r *routerv1.SubscribeRequest) (Stream, error) {
	var cursors []string
	for _, t := range r.GetTopics() {
		cursors = append(cursors, t.GetPattern()+"="+t.GetSince())
	}
	s.got = append(s.got, "since:"+strings.Join(cursors, ","))
	return s, nil
}

func (s *scripted) Recv() (*routerv1.SubscribeResponse, error) {
	if len(s.steps) == 0 {
		return nil, io.EOF
	}
	kind, topic, _ := strings.Cut(s.steps[0], ":")
	s.steps = s.steps[1:]
	r := &routerv1.SubscribeResponse{ResumeToken: new("token")}
	switch kind {
	case "subscribed", "continued":
		r.Kind = &routerv1.SubscribeResponse_Subscribed{Subscribed: &routerv1.Subscribed{Continued: new(kind == "continued")}}
	case "resumed", "lost":
		resumed := &routerv1.Resumed{Topic: topic, Cursor: "2", Recovered: kind == "resumed"}
		r.Kind = &routerv1.SubscribeResponse_Resumed{Resumed: resumed}
	case "message":
		r.Kind = &routerv1.SubscribeResponse_Message{Message: &routerv1.Message{Topic: topic, Cursor: "3"}}
	case "erased":
		r.Kind = &routerv1.SubscribeResponse_Erased{Erased: &routerv1.Erased{Topic: topic}}
	case "moving":
		r.Kind = &routerv1.SubscribeResponse_Moving{}
	}
	return r, nil
}

// The Node client runs the same scripts. Each has the responses of its streams, and then the expected effects.
func TestScripts(t *testing.T) {
	var scripts map[string][2]string
	text, err := os.ReadFile("testdata/scripts.json")
	if err == nil {
		err = json.Unmarshal(text, &scripts)
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, script := range scripts {
		s := &scripted{}
		l := New([]*routerv1.TopicSubscription{
			{Pattern: "a", Since: new("")}, {Pattern: "b", Since: new("")}, {Pattern: "c", Since: new("1")},
		}, time.Hour, nil, s)
		for stream := range strings.SplitSeq(script[0], "|") {
			s.steps = strings.Fields(stream)
			_, err := l.Listen(t.Context(), s.open)
			for range l.Failed(err) {
				s.got = append(s.got, "interrupted")
			}
		}
		_, _ = l.Listen(t.Context(), s.open)
		if got := strings.Join(s.got, " "); got != script[1] {
			t.Errorf("%s:\n got %s\nwant %s", name, got, script[1])
		}
	}
}
