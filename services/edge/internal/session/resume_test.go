package session_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/services/edge/internal/hub"
	"github.com/skein-mesh/skein/services/edge/internal/protocol"
	"github.com/skein-mesh/skein/services/edge/internal/session"
)

// log is the history of room:lobby. It serves the hub and the sessions, and responds when the
// test calls answer.
type log struct {
	epoch   uint64
	all     []channel.Broadcast
	expired int        // number of messages that are removed
	page    int        // maximum number of messages of a read; 0 for no limit
	mu      sync.Mutex // for reads by timers
	waiting []func()
}

func (l *log) last() channel.Position {
	return channel.Position{Epoch: l.epoch, Offset: uint64(len(l.all))}
}

func (l *log) Read(_ string, after channel.Position, done func(*hub.Page, error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	from := len(l.all)
	if after.Epoch == l.epoch {
		from = max(int(after.Offset), l.expired)
	}
	l.waiting = append(l.waiting, func() {
		list := l.all[min(from, len(l.all)):]
		if l.page > 0 {
			list = list[:min(len(list), l.page)]
		}
		done(&hub.Page{Last: l.last(), Broadcasts: list}, nil)
	})
}

func (l *log) ReadForClient(_ []byte, topic string, after channel.Position, n int, done func(*hub.Page, error)) {
	if n == 0 {
		l.Read(topic, after, done)
		return
	}
	l.waiting = append(l.waiting, func() { done(&hub.Page{Last: l.last(), Broadcasts: l.all[max(l.expired, len(l.all)-n):]}, nil) })
}

func (l *log) answer() {
	l.mu.Lock()
	waiting := l.waiting
	l.waiting = nil
	l.mu.Unlock()
	for _, do := range waiting {
		do()
	}
}

// next returns the next message of the topic.
func (l *log) next(event string) channel.Broadcast {
	b := channel.Broadcast{
		Topic: "room:lobby", Event: event, Payload: []byte("{}"), Position: channel.Position{Epoch: l.epoch, Offset: uint64(len(l.all)) + 1},
	}
	l.all = append(l.all, b)
	return b
}

// recorded returns an edge whose topics have a history with three messages.
func recorded(t *testing.T, ns namespace.Namespace) (*mesh, *log) {
	t.Helper()
	l := &log{epoch: 1}
	for i := range 3 {
		l.next(fmt.Sprint("old", i+1))
	}
	ns.Topics, ns.History.Size = "*", 100
	return newMeshOf(t, session.DefaultLimits(), session.Deps{Histories: l}, ns), l
}

func (m *mesh) resume(l *log, c *client, params string) {
	c.text(`["1","1","room:lobby","phx_join",` + params + `]`)
	c.pump()
	m.confirm()
	l.answer()
	l.answer()
}

func joinedAt(cursor string, recovered bool) string {
	return fmt.Sprintf(`["1","1","room:lobby","phx_reply",{"response":{"_skein":{"cursor":%q,"recovered":%v}},"status":"ok"}]`, cursor, recovered)
}

func at(cursor, event string) string {
	return fmt.Sprintf(`[null,%q,"room:lobby",%q,{}]`, cursor, event)
}

func TestResume(t *testing.T) {
	for name, c := range map[string]struct {
		params  string
		replay  int
		expired int
		want    []string
	}{
		"stock client":            {`{}`, 0, 0, []string{`["1","1","room:lobby","phx_reply",{"response":{},"status":"ok"}]`, broadcast("new")}},
		"first join":              {`{"_skein":{"since":null}}`, 0, 0, []string{joinedAt("s:1:3", true), at("s:1:4", "new")}},
		"nothing missed":          {`{"_skein":{"since":"s:1:3"}}`, 0, 0, []string{joinedAt("s:1:3", true), at("s:1:4", "new")}},
		"missed messages":         {`{"a":1,"_skein":{"since":"s:1:1"}}`, 0, 0, []string{joinedAt("s:1:1", true), at("s:1:2", "old2"), at("s:1:3", "old3"), at("s:1:4", "new")}},
		"expired messages":        {`{"_skein":{"since":"s:1:1"}}`, 0, 2, []string{joinedAt("s:1:3", false), at("s:1:4", "new")}},
		"the last expired one":    {`{"_skein":{"since":"s:1:2"}}`, 0, 2, []string{joinedAt("s:1:2", true), at("s:1:3", "old3"), at("s:1:4", "new")}},
		"another epoch":           {`{"_skein":{"since":"s:2:1"}}`, 0, 0, []string{joinedAt("s:1:3", false), at("s:1:4", "new")}},
		"a later position":        {`{"_skein":{"since":"s:1:9"}}`, 0, 0, []string{joinedAt("s:1:3", false), at("s:1:4", "new")}},
		"no cursor":               {`{"_skein":{"since":"x"}}`, 0, 0, []string{joinedAt("s:1:3", false), at("s:1:4", "new")}},
		"a number":                {`{"_skein":{"since":7}}`, 0, 0, []string{joinedAt("s:1:3", false), at("s:1:4", "new")}},
		"no object":               {`{"_skein":true}`, 0, 0, []string{`["1","1","room:lobby","phx_reply",{"response":{},"status":"ok"}]`, broadcast("new")}},
		"latest value":            {`{}`, 1, 0, []string{`["1","1","room:lobby","phx_reply",{"response":{},"status":"ok"}]`, broadcast("old3"), broadcast("new")}},
		"latest value and cursor": {`{"_skein":{}}`, 2, 0, []string{joinedAt("s:1:1", true), at("s:1:2", "old2"), at("s:1:3", "old3"), at("s:1:4", "new")}},
		"latest after a gap":      {`{"_skein":{"since":"s:1:1"}}`, 1, 2, []string{joinedAt("s:1:2", false), at("s:1:3", "old3"), at("s:1:4", "new")}},
		"latest of a new epoch":   {`{"_skein":{"since":"s:2:9"}}`, 1, 0, []string{joinedAt("s:1:2", false), at("s:1:3", "old3"), at("s:1:4", "new")}},
		"an empty string":         {`{"_skein":""}`, 0, 0, []string{joinedAt("s:1:3", true), broadcast("new"), cursorEvent("s:1:4")}},
		"a string":                {`{"_skein":"s:1:2"}`, 0, 0, []string{joinedAt("s:1:2", true), broadcast("old3"), cursorEvent("s:1:3"), broadcast("new"), cursorEvent("s:1:4")}},
		"a string without cursor": {`{"_skein":"x"}`, 0, 0, []string{joinedAt("s:1:3", false), broadcast("new"), cursorEvent("s:1:4")}},
		"latest after a resume":   {`{"_skein":{"since":"s:1:3"}}`, 2, 0, []string{joinedAt("s:1:3", true), at("s:1:4", "new")}},
	} {
		t.Run(name, func(t *testing.T) {
			m, l := recorded(t, namespace.Namespace{Replay: c.replay})
			l.expired = c.expired
			a := m.client(1)
			m.resume(l, a, c.params)
			m.hub.Deliver(l.next("new"))
			a.got(t, c.want...)
		})
	}
}

// Messages that arrive while the history is read come once, after those from the history.
func TestMessagesDuringTheReplay(t *testing.T) {
	m, l := recorded(t, namespace.Namespace{})
	a := m.client(1)
	a.text(`["1","1","room:lobby","phx_join",{"_skein":{"since":"s:1:2"}}]`)
	a.pump()
	m.confirm()
	m.hub.Deliver(channel.Broadcast{Topic: "room:lobby", Position: l.last()}) // the owner reports its position
	four, five := l.next("e4"), l.next("e5")
	m.hub.Deliver(four) // the page has it, too
	m.hub.Deliver(five)
	m.hub.Deliver(l.next("e6"))
	a.got(t)
	l.answer()
	m.hub.Deliver(five)
	m.hub.Deliver(l.next("e7"))
	a.got(t, joinedAt("s:1:2", true), at("s:1:3", "old3"), at("s:1:4", "e4"), at("s:1:5", "e5"), at("s:1:6", "e6"), at("s:1:7", "e7"))
}

// A change of presences has no position. It can arrive between messages that have one.
// The first join has read a message from the history before its broadcast reaches the edge.
func TestFailedJoinRepeatsNothingOfAReplay(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		l, handler := &log{epoch: 1}, &backend{}
		late := l.next("old")
		m := newMeshOf(t, session.DefaultLimits(), session.Deps{Histories: l, Backend: handler}, namespace.Namespace{
			Topics: "*", Join: namespace.JoinHandler, Handler: "app", History: namespace.History{Size: 10}, Replay: 1,
		})
		a := m.client(1)
		join := func(ref string, err error) {
			a.text(fmt.Sprintf(`[%q,%[1]q,"room:lobby","phx_join",{}]`, ref))
			m.settle(a)
			l.answer()
			call, _ := handler.next()
			call.join(protocol.JoinResponse{}, err)
			l.answer()
		}

		join("1", nil)
		a.got(t, ok("1", "1", "room:lobby"), broadcast("old"))
		m.interrupt()
		a.got(t, gapError("1", "room:lobby"))

		join("2", channel.ErrUnavailable)
		m.hub.Deliver(late)
		m.hub.Deliver(l.next("new"))
		a.got(t, refusal("2", "2", "room:lobby", "unavailable"), broadcast("new"))
	})
}

func TestPresencesDuringTheReplay(t *testing.T) {
	m, l := recorded(t, namespace.Namespace{})
	a := m.client(1)
	a.text(`["1","1","room:lobby","phx_join",{"_skein":{"since":"s:1:3"}}]`)
	a.pump()
	m.confirm()
	diff := channel.Broadcast{Topic: "room:lobby", Event: "presence_diff", Payload: []byte("{}")}
	m.hub.Deliver(l.next("e4"))
	m.hub.Deliver(diff)
	m.hub.Deliver(l.next("e5"))
	l.answer()
	m.hub.Deliver(diff)
	a.got(t, joinedAt("s:1:3", true), at("s:1:4", "e4"), at("s:1:5", "e5"), broadcast("presence_diff"), broadcast("presence_diff"))
}

// A missing message is read from the history before later ones are delivered, for every
// client.
func TestMissingMessagesAreRepaired(t *testing.T) {
	for name, missed := range map[string]func(l *log) channel.Broadcast{
		"a later message": func(l *log) channel.Broadcast { l.next("e4"); return l.next("e5") },
		"only a position": func(l *log) channel.Broadcast {
			l.next("e4")
			l.next("e5")
			return channel.Broadcast{Topic: "room:lobby", Position: l.last()}
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, l := recorded(t, namespace.Namespace{})
			a, b := m.client(1), m.client(2)
			m.resume(l, a, `{}`)
			m.resume(l, b, `{"_skein":{"since":null}}`)
			a.texts()
			b.texts()
			m.hub.Deliver(channel.Broadcast{Topic: "room:lobby", Position: l.last()})
			m.hub.Deliver(missed(l))
			a.got(t)
			m.hub.Deliver(l.next("e6"))
			l.answer()
			l.answer()
			a.got(t, broadcast("e4"), broadcast("e5"), broadcast("e6"))
			b.got(t, at("s:1:4", "e4"), at("s:1:5", "e5"), at("s:1:6", "e6"))
		})
	}
}

// When a history is lost, all clients join again and reload. Only the channels that resume end.
func TestLostHistory(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		m, l := recorded(t, namespace.Namespace{})
		a, b := m.client(1), m.client(2)
		m.resume(l, a, `{}`)
		m.resume(l, b, `{"_skein":{"since":null}}`)
		a.texts()
		b.texts()
		m.hub.Deliver(channel.Broadcast{Topic: "room:lobby", Position: l.last()})
		l.epoch, l.all = 2, nil
		m.hub.Deliver(l.next("e1"))
		l.answer()
		time.Sleep(time.Second) // virtual time
		synctest.Wait()
		a.got(t, broadcast("e1"), lobbyUnavailable)
		b.got(t, `["1","1","room:lobby","phx_error",{"reason":"unavailable"}]`)
		m.resume(l, b, `{"_skein":{"since":"s:1:3"}}`)
		b.got(t, joinedAt("s:2:1", false))
	})
}

// The sender of relay_others does not receive its own message, but learns its position.
// So does a client that receives a binary message, because its frame has no ref.
func TestPositionsWithoutRef(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		m, l := recorded(t, namespace.Namespace{})
		a := m.client(1)
		m.resume(l, a, `{"_skein":{"since":null}}`)
		a.texts()
		b := l.next("own")
		b.Except = channel.Connection{Edge: "edge-1", ID: 1}
		m.hub.Deliver(b)
		binary := l.next("binary")
		binary.Payload, binary.Binary = []byte{1}, true
		m.hub.Deliver(binary)
		time.Sleep(200 * time.Millisecond) // virtual time
		synctest.Wait()
		frames := a.texts()
		want := `[null,"s:1:5","room:lobby","skein:cursor",{"cursor":"s:1:5"}]`
		if len(frames) != 2 || !strings.HasPrefix(frames[0], "BIN") || frames[1] != want {
			t.Errorf("got %q", frames)
		}
	})
}

func TestHandlerRepliesWithCursor(t *testing.T) {
	for reply, want := range map[string]string{
		`{"a":{"b":"}"}} `: `{"a":{"b":"}"},"_skein":{"cursor":"s:1:3","recovered":true}}`,
		` { } `:            ` { "_skein":{"cursor":"s:1:3","recovered":true}}`,
		`[]`:               `{"_skein":{"cursor":"s:1:3","recovered":true}}`,
		` [ ] `:            `{"_skein":{"cursor":"s:1:3","recovered":true}}`,
		`null`:             `{"_skein":{"cursor":"s:1:3","recovered":true}}`,
		`[[]]`:             "",
		`[{}]`:             "",
		`"}"`:              "",
	} {
		l := &log{epoch: 1}
		for range 3 {
			l.next("e")
		}
		b := &backend{}
		m := newMeshOf(t, session.DefaultLimits(), session.Deps{Histories: l, Backend: b},
			namespace.Namespace{Topics: "*", Join: namespace.JoinHandler, Handler: "app:1", History: namespace.History{Size: 10}})
		a := m.clientOf(1, protocol.Hello{Version: phx.V2})
		m.resume(l, a, `{"_skein":{"since":null}}`)
		c, _ := b.next()
		c.join(protocol.JoinResponse{Reply: protocol.Reply{Payload: text(reply)}}, nil)
		l.answer()
		frame := fmt.Sprintf(`["1","1","room:lobby","phx_reply",{"response":%s,"status":"ok"}]`, want)
		if want == "" {
			frame = `["1","1","room:lobby","phx_reply",{"response":{"reason":"join crashed"},"status":"error"}]`
		}
		a.got(t, frame)
	}
}

func TestFirstJoinBeginsAtTheAnnouncedPosition(t *testing.T) {
	const first, resuming = `{"_skein":{}}`, `{"_skein":{"since":"s:1:2"}}`
	for name, c := range map[string]struct {
		params string
		replay int
		reads  int
		want   []string
	}{
		"no cursor": {first, 0, 0, []string{joinedAt("s:1:3", true)}},
		"a cursor":  {resuming, 0, 1, []string{joinedAt("s:1:2", true), at("s:1:3", "old3")}},
		"a replay":  {first, 2, 1, []string{joinedAt("s:1:2", true), at("s:1:3", "old3")}},
	} {
		t.Run(name, func(t *testing.T) {
			m, l := recorded(t, namespace.Namespace{Replay: c.replay})
			a := m.client(1)
			a.text(`["1","1","room:lobby","phx_join",` + c.params + `]`)
			a.pump()

			m.hub.Deliver(channel.Broadcast{Topic: "room:lobby", Position: l.last()})
			m.hub.Deliver(l.next("early"))
			m.confirm()
			if got := len(l.waiting); got != c.reads {
				t.Errorf("got %d reads, want %d", got, c.reads)
			}

			l.answer()
			m.hub.Deliver(l.next("new"))
			a.got(t, append(c.want, at("s:1:4", "early"), at("s:1:5", "new"))...)
		})
	}
}
