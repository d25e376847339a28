package sse

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/internal/backoff"
	"github.com/skein-mesh/skein/services/edge/internal/latest"
	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

func keyOf(topic string) string { return strconv.FormatUint(uint64(newTopic(topic).key), base) }

func refusal(topic, response string) wsframe.Frame {
	f, _ := phx.Stream.Reply(phx.Reply{JoinRef: `"1"`, Ref: `"1"`, Topic: phx.Text(topic), Status: phx.StatusError, Response: []byte(response)})
	return f
}

func TestChunksDoNotChangeTheBody(t *testing.T) {
	var bodies []string
	for _, chunks := range []bool{false, true} {
		s, w := requested(t, NewRequest(http.Header{}, chunks, new(Counts)), "topic=a&topic=b")
		for _, topic := range []string{"a", "b"} { // the events after the first join are held
			s.Send(joined(topic))
			for i, size := range []int{0, 200, maxCopied, 5000, 70_000} {
				payload := `"` + strings.Repeat("x", size) + `"`
				s.Send(broadcast(uint64(i+1), payload))
				unstored, _ := phx.Stream.Broadcast(channel.Broadcast{Topic: "a", Event: "entry", Payload: []byte(payload)})
				s.Send(unstored)
				s.SendLatest(latest.Value{Key: uint64(i), Frame: unstored})
				s.Beat()
			}
		}
		_, body := w.response(t)
		_, body, _ = strings.Cut(body, "\n") // retry is random
		bodies = append(bodies, body)
		if w.chunks != chunks || strings.Count(body, "event: entry\n") != 30 || strings.Count(body, "}\nid: ") != 12 {
			t.Errorf("with chunks %t, got %.2000q", chunks, body)
		}
		for block := range strings.SplitSeq(strings.TrimSuffix(body, "\n\n:\n"), "\n\n") {
			if !strings.Contains(block, "\ndata: {") {
				t.Errorf("@microsoft/fetch-event-source reports %q as a message without data", block)
			}
		}
	}
	if bodies[0] != bodies[1] {
		t.Error("the bodies differ")
	}
}

func TestTheLatestIDOfARequestCounts(t *testing.T) {
	at := func(offset string) string { return keyOf("a") + ":1:" + offset }
	for _, c := range []struct {
		query, header string
		want          uint64
	}{
		{"lastEventId=" + at("2"), "", 2},
		{"last_event_id=" + at("1") + "&lastEventId=" + at("2"), "", 2},
		{"last_event_id=" + at("1") + "&lastEventId=", "", 1},
		{"last_event_id=" + at("1") + "&last_event_id=" + at("2"), "", 2},
		{"last_event_id=" + at("1") + "&last_event_id=", "", 1},
		{"last_event_id=" + at("1") + "&lastEventId=" + at("2"), at("3"), 3},
	} {
		r := NewRequest(http.Header{"Last-Event-Id": {c.header}}, true, new(Counts))
		requested(t, r, "topic=a&"+c.query)
		if got, params := r.topics[0].at.Offset, r.encodeParams(false); got != c.want || !r.resumes || params != nil {
			t.Errorf("%s with the header %q: offset %d, and joins get %s", c.query, c.header, got, params)
		}
	}
}

func TestATopicThatWasClosedDoesNotEndTheOthers(t *testing.T) {
	const forbidden = `{"reason":"not allowed for this user"}`
	id := keyOf("b") + ":closed"
	for _, c := range []struct {
		name, query string
		replies     []wsframe.Frame
		status      int
		events      []string
	}{
		{"polyfill", "topic=a&topic=b&lastEventId=", []wsframe.Frame{joined("a")}, http.StatusOK, []string{"gap a", "joined a"}},
		{"allowed again", "topic=a&topic=b&last_event_id=", []wsframe.Frame{joined("a"), joined("b")}, http.StatusOK, []string{"gap a", "joined a", "gap b", "joined b"}},
		{"still forbidden", "topic=a&topic=b&last_event_id=", []wsframe.Frame{joined("a"), refusal("b", forbidden)}, http.StatusOK, []string{"gap a", "joined a", "closed b"}},
		{"handler is down", "topic=a&topic=b&last_event_id=", []wsframe.Frame{refusal("b", `{"reason":"timeout"}`)}, http.StatusGatewayTimeout, nil},
		{"another topic is forbidden", "topic=a&topic=b&last_event_id=", []wsframe.Frame{refusal("a", forbidden)}, http.StatusForbidden, nil},
		{"no other topic", "topic=b&last_event_id=", []wsframe.Frame{refusal("b", forbidden)}, http.StatusForbidden, nil},
	} {
		s, w := requested(t, NewRequest(http.Header{}, true, new(Counts)), c.query+id)
		for _, reply := range c.replies {
			s.Send(reply)
		}
		status, body := w.response(t)
		var events []string
		for _, m := range regexp.MustCompile(`"topic":"(.)","event":"skein:(\w+)"`).FindAllStringSubmatch(body, -1) {
			events = append(events, m[2]+" "+m[1])
		}
		if status != c.status || !slices.Equal(events, c.events) {
			t.Errorf("%s: got %d with %s", c.name, status, body)
		}
	}
}

func TestOnlyLastingRejectionsStopEventSource(t *testing.T) {
	eventSource := http.Header{"Accept": {"Text/Event-Stream"}}
	for response, want := range map[string]string{
		`{"reason":"rules changed"}`:                     "retry: 1",
		`{"reason":"authorization expired"}`:             "retry: 1",
		`{"reason":"join crashed"}`:                      "retry: 1",
		`{"reason":"timeout"}`:                           "retry: 1",
		`{"reason":"unavailable","retry_after_ms":7000}`: "retry: 7000\n",
		`{"reason":"overloaded","retry_after_ms":7000}`:  "retry: 7000\n",
		`{"reason":"slow down","retry_after_ms":7000}`:   "retry: 7000\n",
		`{"reason":"not your ticket"}`:                   `{"topic":"a"`,
		`{"reason":"token expired"}`:                     `{"topic":"a"`,
	} {
		s, w := requested(t, NewRequest(eventSource, true, new(Counts)), "topic=a")
		s.Send(refusal("a", response))
		status, body := w.response(t)
		if !strings.HasPrefix(body, want) || (status == http.StatusOK) != strings.HasPrefix(want, "retry") {
			t.Errorf("%s: got %d with %s", response, status, body)
		}
	}
	for status, want := range map[int]int{401: 401, 403: 403, 404: 404, 408: 200, 429: 200, 500: 200, 502: 200, 503: 200} {
		w := wire{frames: [][]byte{NewRequest(eventSource, true, new(Counts)).Refuse(backoff.Refusal{Status: status})}}
		got, body := w.response(t)
		if got != want {
			t.Errorf("the status %d of a connect handler becomes %d with %s", status, got, body)
		}
	}
}

func TestRequestsWithoutAnOrigin(t *testing.T) {
	const (
		browser     = "Cookie=a&User-Agent=Mozilla/5.0&"
		eventSource = browser + "Accept=text/event-stream&"
	)
	for headers, want := range map[string]string{
		"":                    "accepted",
		"Cookie=a&Accept=*/*": "accepted",
		"Sec-Fetch-Mode=cors": "accepted",
		"Sec-Fetch-Mode=cors&Sec-Fetch-Site=same-origin":    "accepted",
		"Sec-Fetch-Mode=navigate&Sec-Fetch-Site=none":       "accepted",
		"Sec-Fetch-Mode=navigate&Sec-Fetch-Site=cross-site": "rejected",
		"Sec-Fetch-Mode=navigate&Sec-Fetch-Site=same-site":  "rejected",
		"Sec-Fetch-Mode=no-cors&Sec-Fetch-Site=same-origin": "rejected",
		eventSource: "accepted",
		eventSource + "Referer=http://app.test/page":          "accepted",
		eventSource + "Referer=http://other.test:81/page":     "http://other.test:81",
		browser + "Accept=*/*&Referer=http://app.test/":       "accepted",
		browser + "Accept=image/*&Referer=http://app.test.x/": "http://app.test.x",
		browser + "Accept=image/*":                            "rejected",
		browser + "Accept=text/html":                          "rejected",
	} {
		header, _ := url.ParseQuery(headers)
		hello := &transport.Request{URL: &url.URL{Host: "app.test"}, Params: url.Values{"topic": {"a"}}}
		got := "accepted"
		if NewRequest(http.Header(header), true, new(Counts)).Parse(http.MethodGet, hello).Body == transport.ReasonOrigin {
			got = "rejected"
		} else if hello.HasOrigin {
			got = hello.Origin
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", headers, got, want)
		}
	}
}
