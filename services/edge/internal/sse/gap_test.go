package sse

import (
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// joinCounter is a session that counts the joins with the parameter of the request.
type joinCounter struct {
	transport.NoHandler

	joins atomic.Int32
}

func (c *joinCounter) Message(_ wsframe.Opcode, data []byte) {
	if strings.Contains(string(data), `"phx_join",{"user":"ada",`) {
		c.joins.Add(1)
	}
}

func TestStreamJoinsAgainAfterAGap(t *testing.T) {
	for replies, want := range map[string]string{
		"ok":                              "skein:joined skein:gap skein:joined",
		"timeout unavailable ok":          "skein:joined skein:gap skein:joined",
		"forbidden":                       "skein:joined skein:disconnected",
		"timeout timeout timeout timeout": "skein:joined skein:disconnected",
	} {
		t.Run(replies, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				s, w := requested(t, NewRequest(http.Header{}, true, new(Counts)), "topic=a&user=ada")
				s.Send(joined("a"))
				session := &joinCounter{}
				s.Attach(session)

				s.Send(phx.Stream.Error(`"1"`, `"a"`, rights.ReasonGap))
				for reply := range strings.FieldsSeq(replies) {
					time.Sleep(time.Minute) // virtual time
					synctest.Wait()
					if n := session.joins.Swap(0); n != 1 {
						t.Fatalf("got %d joins, want 1", n)
					}

					if reply == "ok" {
						s.Send(joined("a"))
					} else {
						s.Send(phx.Stream.Refusal(`"1"`, `"1"`, `"a"`, reply))
					}
				}

				_, body := w.response(t)
				events := regexp.MustCompile(`(?m)^event: .*`).FindAllString(body, -1)
				if got := strings.ReplaceAll(strings.Join(events, " "), "event: ", ""); got != want {
					t.Errorf("got %q, want %q", got, want)
				}
			})
		})
	}
}

func TestGapNamesTheDelayOfItsRefetch(t *testing.T) {
	s, w := requested(t, NewRequest(http.Header{"Last-Event-Id": {"-"}}, true, new(Counts)), "topic=a&topic=b")
	reply, _ := phx.Stream.Reply(phx.Reply{
		JoinRef: `"1"`, Ref: `"1"`, Topic: `"a"`, Status: phx.StatusOK,
		Response: []byte(`{"n":1,"_skein":{"refetch_after_ms":700}}`),
	})
	s.Send(reply)
	s.Send(joined("b"))

	_, body := w.response(t)
	payloads := regexp.MustCompile(`"payload":{[^}]*}`).FindAllString(body, -1)
	got := strings.ReplaceAll(strings.Join(payloads, " "), `"payload":`, "")
	if want := `{"refetch_after_ms":700} {"n":1} {} {}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
