package sse

import (
	"bufio"
	"bytes"
	"io"
	"math"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

// wire is a connection that keeps its frames.
type wire struct {
	Conn
	frames [][]byte
	code   wsframe.Code
	chunks bool
}

func (w *wire) UseChunks() { w.chunks = true }

func (w *wire) SendLatest(v latest.Value) { w.Send(v.Frame) }

func (w *wire) Send(f wsframe.Frame) { w.frames = append(w.frames, f.Wire()) }

func (w *wire) SendBoth(first, second wsframe.Frame) {
	w.frames = append(w.frames, first.Wire(), second.Wire())
}

func (*wire) HasRoom() bool { return true }

func (w *wire) Close(code wsframe.Code, _ string) bool {
	w.code = code
	return true
}

func (w *wire) response(t *testing.T) (status int, body string) {
	t.Helper()
	all := bytes.Join(w.frames, nil)
	if w.chunks {
		all = append(all, LastChunk().Wire()...)
	}
	response, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(all)), nil)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(text)
}

// opened returns a stream of the topics a and b, of which only a is joined.
func opened(t *testing.T) (*Stream, *wire) {
	t.Helper()
	s, w := requested(t, NewRequest(http.Header{}, true, new(Counts)), "topic=a&topic=b")
	s.Send(joined("a"))
	return s, w
}

// requested returns a stream whose joins have no replies yet.
func requested(t *testing.T, r *Request, query string) (*Stream, *wire) {
	t.Helper()
	params, err := url.ParseQuery(query)
	if err != nil {
		t.Fatal(err)
	}
	w := new(wire)
	if no := r.Parse(http.MethodGet, &transport.Request{Params: params}); no.Status != 0 {
		t.Fatal(no)
	}
	s := New(w, r)
	s.Open(func(transport.Conn) transport.Handler { return transport.NoHandler{} })
	t.Cleanup(func() { s.Closed(phx.EndedLost) })
	return s, w
}

func joined(topic string) wsframe.Frame { return phx.Stream.OK(`"1"`, `"1"`, phx.Text(topic)) }

func broadcast(offset uint64, payload string) wsframe.Frame {
	f, _ := phx.Stream.BroadcastAt(channel.Broadcast{Topic: "a", Event: "entry", Payload: []byte(payload), Position: channel.Position{Epoch: 1, Offset: offset}})
	return f
}

func TestNothingPrecedesTheLastJoin(t *testing.T) {
	s, w := opened(t)
	s.Send(broadcast(1, "{}"))
	s.Beat()
	if len(w.frames) > 0 || s.HasRoom() {
		t.Fatalf("sent %q, and room for replays is %t", w.frames, s.HasRoom())
	}
	s.Send(joined("b"))
	status, body := w.response(t)
	got := regexp.MustCompile(`(?m)^event: .*`).FindAllString(body, -1)
	if want := []string{"event: skein:joined", "event: entry", "event: skein:joined"}; status != http.StatusOK || !slices.Equal(got, want) || !s.HasRoom() {
		t.Errorf("got %d with %s", status, body)
	}
}

func TestEachEndBeforeTheLastJoinHasAStatus(t *testing.T) {
	for _, c := range []struct {
		reason string
		status int
		end    func(s *Stream)
	}{
		{"no", http.StatusForbidden, func(s *Stream) { s.Send(phx.Stream.Refusal(`"1"`, `"1"`, `"b"`, "no")) }},
		{"join crashed", http.StatusBadGateway, func(s *Stream) { s.Send(phx.Stream.Refusal(`"1"`, `"1"`, `"b"`, "join crashed")) }},
		{"unavailable", http.StatusServiceUnavailable, func(s *Stream) { s.Send(phx.Stream.Error(`"1"`, `"a"`, "unavailable")) }},
		{"drain", http.StatusServiceUnavailable, func(s *Stream) { s.Close(wsframe.CodeRestart, "drain") }},
		{"timeout", http.StatusGatewayTimeout, func(*Stream) {
			time.Sleep(joinTimeout) // virtual time
			synctest.Wait()
		}},
		{"overloaded", http.StatusTooManyRequests, func(s *Stream) {
			for i := range uint64(maxHeld) {
				s.Send(broadcast(i+1, "{}"))
			}
		}},
	} {
		t.Run(c.reason, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				s, w := opened(t)
				s.Send(broadcast(1, `{"secret":1}`))
				c.end(s)
				s.Send(joined("b"))
				if status, body := w.response(t); status != c.status || !strings.Contains(body, c.reason) || len(w.frames) != 1 || w.code == 0 {
					t.Errorf("sent %q, closed with %d", w.frames, w.code)
				}
			})
		})
	}
}

func TestAHandlerThatIsDownIsNoFaultOfTheEdge(t *testing.T) {
	for routed, want := range map[bool]int{true: http.StatusBadGateway, false: http.StatusServiceUnavailable} {
		s, w := opened(t)
		s.Reserve(nil, routed)
		s.Send(phx.Stream.Refusal(`"1"`, `"1"`, `"b"`, "unavailable"))
		if status, _ := w.response(t); status != want {
			t.Errorf("got %d, want %d", status, want)
		}
	}
}

func TestOpeningStreamsShareABudget(t *testing.T) {
	large := broadcast(1, `"`+strings.Repeat("x", 60<<10)+`"`)
	for name, finish := range map[string]func(*Stream){
		"response":  func(s *Stream) { s.Send(joined("b")) },
		"rejection": func(s *Stream) { s.Send(phx.Stream.Refusal(`"1"`, `"1"`, `"b"`, "no")) },
		"close":     func(s *Stream) { s.Closed(phx.EndedLost) },
	} {
		t.Run(name, func(t *testing.T) {
			budget := &backoff.Budget{Bytes: 100 << 10}
			waiting := func() (*Stream, *wire) {
				s, w := opened(t)
				s.Reserve(budget, true)
				s.Send(large)
				return s, w
			}
			first, _ := waiting()
			_, w := waiting()
			if status, body := w.response(t); status != http.StatusTooManyRequests || !strings.Contains(body, "retry_after_ms") {
				t.Errorf("above the budget, got %d with %s", status, body)
			}
			finish(first)
			if _, w := waiting(); len(w.frames) > 0 {
				t.Errorf("with a free budget, sent %q", w.frames)
			}
		})
	}
}

func TestStreamsShareLargeEvents(t *testing.T) {
	s, w := opened(t)
	s.Send(joined("b"))
	f := broadcast(5, `"`+strings.Repeat("x", maxCopied)+`"`)
	s.Send(f)
	text, id := w.frames[len(w.frames)-2], w.frames[len(w.frames)-1]
	event := phx.ParseStreamEvent(f).Text
	if &text[len(text)-1] != &event[len(event)-2] || !bytes.HasSuffix(id, []byte(":1:5\n\n\r\n")) {
		t.Errorf("sent a copy, or not one event: %q and %q", text, id)
	}
}

// The session sends this cursor if broadcasts are missing although the history does not know it.
func TestAnInvalidCursorLeavesTheID(t *testing.T) {
	s, w := opened(t)
	s.Send(joined("b"))
	s.Send(broadcast(5, "{}"))
	f, _ := phx.Stream.BroadcastAt(channel.Broadcast{Topic: "a", Event: "skein:cursor", Payload: []byte("{}"), Position: channel.Position{Offset: 1}})
	s.Send(f)
	_, got := w.response(t)
	if !strings.HasSuffix(got, `"skein:cursor","payload":{}}`+"\nid: -\n\n") { // libraries ignore an id without data
		t.Errorf("got %q", got)
	}
}

func TestTheLongestIDFitsIntoAHeader(t *testing.T) {
	var all, read topics
	for i := range MaxTopics {
		topic := newTopic(strings.Repeat("t", 1000) + strconv.Itoa(i))
		read = append(read, topic)
		topic.at = channel.Position{Epoch: math.MaxUint64, Offset: math.MaxUint64}
		all = append(all, topic)
	}
	id := idOf(all)
	if read.resume(id, true); len(id) > 8000 || !slices.Equal(read, all) {
		t.Errorf("an id of %d bytes restores %v", len(id), read)
	}
}

func idOf(all topics) string { return strings.TrimSpace(string(all.appendID(nil)[len("id: "):])) }

// Whatever a client sends, the id that it gets back is harmless, and its joins are valid messages.
func FuzzRequest(f *testing.F) {
	key := strconv.FormatUint(uint64(newTopic("a").key), base)
	for _, id := range []string{"", "-", "s:1:2", key + ":1:2", key + ":closed," + key + ":0:1", ",,:", "1\n\ndata: x", key + ":zzzzzzzzzzzzzzzzz:-1"} {
		f.Add("topic=a&topic=%22%0A&_skein=1&x=%5C&x=2&token=t", id)
		f.Add("topic=a&last_event_id="+url.QueryEscape(id), "")
		f.Add("topic=a&lastEventId="+url.QueryEscape(id), "")
	}
	harmless := regexp.MustCompile(`\Aid: [-0-9a-z:,]+\n\n\z`)
	f.Fuzz(func(t *testing.T, query, id string) {
		params, err := transport.ParseParams(query)
		r := NewRequest(http.Header{"Last-Event-Id": {id}}, true, new(Counts))
		if err != nil || r.Parse(http.MethodGet, &transport.Request{Params: params}).Status != 0 {
			return
		}
		if (id != "" || r.id != nil) && !harmless.Match(r.id) {
			t.Errorf("the id is %q", r.id)
		}
		again := slices.Clone(r.topics)
		if again.resume(idOf(r.topics), true); idOf(again) != idOf(r.topics) {
			t.Errorf("the id of %v restores %v", r.topics, again)
		}
		for _, each := range r.topics {
			join := each.join(r.encodeParams(true))
			m, err := phx.Stream.Decode(join, false)
			if err != nil || r.topics.find([]byte(m.Topic)) == nil || !m.Object || phx.Members(m.Payload, "token")[0] != nil {
				t.Errorf("the join is %s, error %v", join, err)
			}
		}
	})
}

// refuser is a session whose handler never has room.
type refuser struct {
	transport.NoHandler

	stream *Stream
	joins  int
}

func (r *refuser) Message(wsframe.Opcode, []byte) {
	r.joins++
	r.refuse()
}

func (r *refuser) refuse() {
	f, _ := phx.Stream.Reply(phx.Reply{
		JoinRef: `"1"`, Ref: `"1"`, Topic: `"b"`, Status: phx.StatusError, Response: []byte(`{"reason":"overloaded","retry_after_ms":3000}`),
	})
	r.stream.Send(f)
}

func TestRefusedJoinIsRepeatedForALimitedTime(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s, w := opened(t)
		session := &refuser{stream: s}
		s.Attach(session)
		session.refuse()
		time.Sleep(repeatTime) // virtual time
		synctest.Wait()
		status, body := w.response(t)
		if session.joins != 6 || status != http.StatusTooManyRequests || body != `{"topic":"b","reason":"overloaded","retry_after_ms":3000}`+"\n" {
			t.Errorf("after %d repetitions, got %d with %s", session.joins, status, body)
		}
	})
}
