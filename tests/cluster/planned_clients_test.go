package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/skein-mesh/skein/internal/token"
	"github.com/skein-mesh/skein/internal/wait"
	"github.com/skein-mesh/skein/tests/wsclient"
)

const (
	sharedTopic = "feed:all"
	teamSize    = 20
)

// What the clients of a population can notice.
const (
	sawError      = "phx_error"
	sawWarning    = "phx_error without a cursor"
	sawRefetch    = "refetch"
	sawFalseLeave = "false leave"
	sawRefusal    = "refused join"
	sawClose      = "phx_close"
	sawDisconnect = "disconnect"
)

// population is the clients of TestPlannedSize. Each has a token, personal topics and a shared one with histories, and
// a team with a presence list. Their connections are pipes without a latency.
type population struct {
	network *network
	ctx     context.Context
	running sync.WaitGroup
	members []*resident

	signer   atomic.Pointer[token.Signer]
	pace     atomic.Int64 // nanoseconds that the fleet took for each client when all connected
	size     atomic.Int64 // clients
	joined   atomic.Int64 // channels
	received atomic.Int64 // broadcasts
	told     atomic.Int64 // phx_error in the shared topic
	renewed  atomic.Int64 // clients that have renewed their token twice

	mu      sync.Mutex // guards the fields below
	edges   []*edgeNode
	noticed map[string]int
}

// timeToServe returns how long some clients took to connect. All services and clients share the cores of one machine,
// so a happening at a fixed rate would overload a slow or busy one.
func (p *population) timeToServe(clients int) time.Duration {
	return time.Duration(p.pace.Load()) * time.Duration(clients)
}

// costOfAMove is in first connections, which fill all cores. A move takes almost three, and the rest is room.
const costOfAMove = 5

// turn returns a random time for one of some clients that return, so that together they do not overload the machine.
func (p *population) turn(clients int) time.Duration {
	return rand.N(1 + p.timeToServe(costOfAMove*clients))
}

func (p *population) notice(what string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.noticed[what]++
}

// takeNoticed returns what the clients have noticed since the last call.
func (p *population) takeNoticed() map[string]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	noticed := p.noticed
	p.noticed = map[string]int{}
	return noticed
}

// replaceEdge sends the clients of the first edge to another one when they next connect.
func (p *population) replaceEdge(next *edgeNode) (old *edgeNode) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old, p.edges[0] = p.edges[0], next
	return old
}

func (p *population) dial(client int) (net.Conn, error) {
	p.mu.Lock()
	address := p.edges[client%len(p.edges)].clients
	p.mu.Unlock()

	p.network.mu.Lock()
	l := p.network.listeners[address]
	p.network.mu.Unlock()
	if l == nil {
		return nil, errRefused
	}

	near, far := net.Pipe()
	select {
	case l.pending <- far:
		return near, nil
	case <-l.closed:
		return nil, errRefused
	}
}

func personalTopic(client, n int) string { return fmt.Sprintf("user:%d:%d", client, n) }

// add starts the next client.
func (p *population) add(personalTopics int) {
	r := &resident{population: p, number: len(p.members), places: map[string]*place{}}
	r.places[sharedTopic] = &place{resumes: true}
	r.places[fmt.Sprint("team:", r.number/teamSize)] = &place{}
	for n := range personalTopics {
		r.places[personalTopic(r.number, n)] = &place{resumes: true}
	}

	p.members = append(p.members, r)
	p.size.Add(1)
	p.running.Go(r.run)
}

// resident is one client. Only its goroutine uses it, apart from conn and returnsAt.
type resident struct {
	*population

	number    int
	conn      atomic.Pointer[wsclient.Conn]
	returnsAt atomic.Pointer[time.Time] // when it connects again after the crash of its edge; otherwise nil
	places    map[string]*place         // by topic
	refs      int
	renewals  int
	renewedAt time.Time

	online    map[string]string // the keys of its team by their refs; only one client of each team follows them
	hasOnline bool              // the current join has received its list
}

// place is a channel of a resident.
type place struct {
	resumes, joined bool
	joinRef         int
	cursor          string
}

func (r *resident) run() {
	for again := true; again; again = wait.Sleep(r.ctx, rand.N(time.Second)) {
		pipe, err := r.dial(r.number)
		if err != nil {
			continue
		}

		conn, _, _ := wsclient.UpgradeOver(pipe, "skein", wsclient.Path+"&token="+r.token(time.Hour), nil)
		if conn != nil {
			r.serve(conn)
		}
		r.notice(sawDisconnect)

		if at := r.returnsAt.Swap(nil); at != nil {
			wait.Sleep(r.ctx, time.Until(*at))
		}
	}
}

// loseEdge lets the client notice the crash of its edge after some time. The goroutines of that edge run on, so the
// client ignores their frames, and does not return earlier if they close its connection.
func (r *resident) loseEdge(after time.Duration) {
	conn := r.conn.Load()
	r.returnsAt.Store(new(time.Now().Add(after)))
	time.AfterFunc(after, func() { conn.Close() })
}

func (r *resident) token(life time.Duration) string {
	claims := map[string]any{"sub": fmt.Sprint(r.number), "exp": time.Now().Add(life).Unix(), "topics": []string{"*"}}
	signed, err := r.signer.Load().Sign(claims, "")
	if err != nil {
		panic(err)
	}
	return signed
}

// serve returns when the connection has ended. A failed write means that too, so the next read reports it.
func (r *resident) serve(conn *wsclient.Conn) {
	r.conn.Store(conn)
	defer conn.Close()
	defer context.AfterFunc(r.ctx, func() { conn.Close() })()

	for topic, p := range r.places {
		_ = conn.Text(r.joinText(topic, p))
	}
	for _, frame, err := conn.Read(); err == nil; _, frame, err = conn.Read() {
		if r.returnsAt.Load() == nil {
			r.handle(conn, frame)
		}
	}
	for _, p := range r.places {
		r.setJoined(p, false)
	}
}

func (r *resident) joinText(topic string, p *place) string {
	r.refs++
	p.joinRef = r.refs

	params := "{}"
	switch {
	case !p.resumes:
		r.hasOnline = false
	case p.cursor == "":
		params = `{"_skein":{"since":null}}`
	default:
		params = fmt.Sprintf(`{"_skein":{"since":%q}}`, p.cursor)
	}
	return fmt.Sprintf(`["%d","%[1]d",%q,"phx_join",%s]`, p.joinRef, topic, params)
}

func (r *resident) setJoined(p *place, joined bool) {
	switch {
	case joined && !p.joined:
		r.joined.Add(1)
	case !joined && p.joined:
		r.joined.Add(-1)
	}
	p.joined = joined
}

func (r *resident) rejoin(conn *wsclient.Conn, topic string, p *place) {
	r.setJoined(p, false)
	text := r.joinText(topic, p)
	time.AfterFunc(time.Second+r.turn(int(r.size.Load())/2), func() { _ = conn.Text(text) })
}

func decodeOrPanic(text []byte, into any) {
	if err := json.Unmarshal(text, into); err != nil {
		panic(fmt.Sprintf("%s: %v", text, err))
	}
}

func (r *resident) handle(conn *wsclient.Conn, frame []byte) {
	var parts [5]json.RawMessage
	decodeOrPanic(frame, &parts)
	text := func(i int) string { return strings.Trim(string(parts[i]), `"`) }
	ref, topic, event, payload := text(1), text(2), text(3), parts[4]

	p, joinRef := r.places[topic], text(0)
	if p == nil {
		return
	}
	ofEarlierJoin := joinRef != "null" && joinRef != fmt.Sprint(p.joinRef)
	if ofEarlierJoin {
		return
	}

	switch event {
	case "news":
		p.cursor = ref
		r.received.Add(1)
	case "phx_reply":
		if ref == fmt.Sprint(p.joinRef) {
			r.handleJoinReply(conn, topic, payload)
		}
	case "phx_error":
		r.notice(map[bool]string{true: sawError, false: sawWarning}[p.resumes])
		r.rejoin(conn, topic, p)
		if topic == sharedTopic {
			r.told.Add(1)
		}
	case "phx_close":
		r.notice(sawClose)
		r.rejoin(conn, topic, p)
	case "skein:token_expired":
		r.renew(conn, topic, p)
	case "presence_state", "presence_diff":
		if r.number%teamSize == 0 {
			r.followTeam(event, payload)
		}
	}
}

func (r *resident) handleJoinReply(conn *wsclient.Conn, topic string, payload []byte) {
	var reply struct {
		Status   string
		Response struct {
			Skein struct {
				Cursor    string
				Recovered bool
			} `json:"_skein"` //nolint:tagliatelle // the protocol
		}
	}
	decodeOrPanic(payload, &reply)

	p := r.places[topic]
	if reply.Status != "ok" {
		r.notice(sawRefusal)
		r.rejoin(conn, topic, p)
		return
	}

	if p.cursor != "" && !reply.Response.Skein.Recovered {
		r.notice(sawRefetch)
	}
	p.cursor = reply.Response.Skein.Cursor
	r.setJoined(p, true)
}

// renew sends one token for all channels. The first one expires soon, at another time for each client.
func (r *resident) renew(conn *wsclient.Conn, topic string, p *place) {
	const soon = 10 * time.Second
	if time.Since(r.renewedAt) < soon/2 {
		return
	}

	r.renewedAt = time.Now()
	r.renewals++
	life := soon + r.timeToServe(r.number)
	if r.renewals > 1 {
		life = time.Hour
		r.renewed.Add(1)
	}

	r.refs++
	_ = conn.Text(fmt.Sprintf(`["%d","%d",%q,"skein:token",{"token":%q}]`, p.joinRef, r.refs, topic, r.token(life)))
}

type presenceList map[string]struct {
	Metas []struct {
		Ref string `json:"phx_ref"`
	}
}

func (l presenceList) keysByRef() map[string]string {
	keys := map[string]string{}
	for key, entry := range l {
		for _, meta := range entry.Metas {
			keys[meta.Ref] = key
		}
	}
	return keys
}

// followTeam notices each user who vanishes from the list. No client ever leaves for good.
func (r *resident) followTeam(event string, payload []byte) {
	before := slices.Collect(maps.Values(r.online))
	switch {
	case event == "presence_state":
		var state presenceList
		decodeOrPanic(payload, &state)
		r.online, r.hasOnline = state.keysByRef(), true
	case r.hasOnline:
		var diff struct{ Joins, Leaves presenceList }
		decodeOrPanic(payload, &diff)
		maps.Copy(r.online, diff.Joins.keysByRef())
		for ref := range diff.Leaves.keysByRef() {
			delete(r.online, ref)
		}
	}

	after := slices.Collect(maps.Values(r.online))
	for _, key := range before {
		if !slices.Contains(after, key) {
			r.notice(sawFalseLeave)
		}
	}
}
