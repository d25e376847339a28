package verify

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/skein-mesh/skein/internal/wait"
	position "github.com/skein-mesh/skein/pkg/channel"
)

// Intervals of phoenix.js.
const (
	heartbeatInterval = 30 * time.Second
	rejoinDelay       = time.Second
)

// reconnectDelays are those of phoenix.js; the last one repeats.
var reconnectDelays = []time.Duration{ //nolint:gochecknoglobals // a constant table
	10 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond, 150 * time.Millisecond, 200 * time.Millisecond,
	250 * time.Millisecond, 500 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second,
}

// client is one Phoenix client. It joins all topics, and reconnects and rejoins like
// phoenix.js.
type client struct {
	run   *run
	index int
	edge  string // from the options
	url   string
	tls   *tls.Config

	ownArrive atomic.Bool // it receives its own messages

	mu         sync.Mutex // guards the fields below and the sending of frames
	socket     *socket
	asked      bool      // a heartbeat awaits its reply
	answers    int       // number of heartbeat replies
	channels   []channel // by topic
	joins      int       // distinguishes the join requests of one topic
	reconnects int
	closed     map[string]int // numbers of closed sockets and channels by reason
	rejected   error          // the latest failure to connect, join or read the token; a success does not clear it
	reloads    map[string]int // numbers of joins with recovered: false by topic
	gaps       int            // number of messages that did not follow the position before them
}

// channel is the client's side of one topic.
type channel struct {
	ref    string // of the latest join request
	joined bool
	cursor string // position of the latest message, if the client resumes
	at     position.Position
}

// errNoHistory is the remedy for a topic in which a client cannot resume.
var errNoHistory = errors.New("set history.size for its namespace at all edges and routers, or choose other topics with --topic-prefix")

// heartbeatRef is the ref of every heartbeat.
const heartbeatRef = "heartbeat"

// live keeps the client connected until ctx ends.
func (c *client) live(ctx context.Context) {
	for tries := 0; ctx.Err() == nil; tries++ {
		conn := c.connect(ctx)
		if conn != nil {
			tries = 0
			c.serve(ctx, conn)
		}
		if ctx.Err() == nil {
			wait.Sleep(ctx, reconnectDelays[min(tries, len(reconnectDelays)-1)])
		}
	}
}

// connect opens a socket. It returns nil if the edge is unreachable or rejects the socket.
func (c *client) connect(ctx context.Context) *websocket.Conn {
	dialer := websocket.Dialer{
		HandshakeTimeout: 10 * time.Second, TLSClientConfig: c.tls, Proxy: http.ProxyFromEnvironment,
		NetDialContext: c.run.dial,
	}
	if c.run.options.ProxyHeader {
		dialer.Proxy, dialer.NetDialContext = nil, c.run.dialAsBalancer // an HTTP proxy would get the header
	}

	address, err := c.address()
	if err != nil {
		c.fail(err)
		return nil
	}

	conn, response, err := dialer.DialContext(ctx, address, nil)
	if err != nil {
		if response != nil {
			_ = response.Body.Close()
			err = fmt.Errorf("the socket was rejected with HTTP status %s", response.Status)
		}
		c.fail(err)
		return nil
	}
	return conn
}

// fail records why the client has no channels.
func (c *client) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rejected = err
}

// joinLocked requests the join of a topic.
func (c *client) joinLocked(topic int) {
	c.joins++
	ref := fmt.Sprintf("j%d.%d", topic, c.joins) // pushes have refs without letters
	c.channels[topic] = channel{ref: ref, cursor: c.channels[topic].cursor, at: c.channels[topic].at}

	params := c.run.joinParams
	if c.run.options.Resume {
		params = resumeParams(params, c.channels[topic].cursor)
	}
	c.sendLocked(ref, ref, c.run.topic(topic), "phx_join", params)
}

// resumeParams adds the cursor to the parameters of a join, or null if it is empty.
func resumeParams(params json.RawMessage, cursor string) json.RawMessage {
	since := "null"
	if cursor != "" {
		since = strconv.Quote(cursor)
	}

	members := strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(string(params)), "}")) // Validate has checked that it is an object
	if members != "{" {
		members += ","
	}
	return json.RawMessage(members + `"_skein":{"since":` + since + "}}")
}

// push publishes the next message of this client to a topic, if it is joined.
func (c *client) push(topic int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.channels[topic].joined {
		return
	}

	// The ref encodes both the message's number and its topic, as number*topics + topic. So replied can identify the
	// message without a table of pending pushes.
	n := c.run.deliveries.send(publisherOf(c.index), topic)
	ref := strconv.FormatUint(n*uint64(len(c.channels))+uint64(topic), 10) //nolint:gosec // a topic's index
	c.sendLocked(c.channels[topic].ref, ref, c.run.topic(topic), event, payload(publisherOf(c.index), n))
}

// heartbeat keeps the connection alive.
func (c *client) heartbeat() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heartbeatLocked()
}

func (c *client) heartbeatLocked() {
	c.asked = true
	c.sendLocked("", heartbeatRef, "phoenix", "heartbeat", json.RawMessage(`{}`))
}

// probe begins the client's next round, unless a heartbeat still awaits its reply. Rounds measure how long a message
// has been missing. Unlike a clock, they stop while the edge or this process is behind, because the reply to a
// heartbeat arrives after all earlier frames. A round sends a heartbeat only while the client awaits a message, or at
// the end of the run.
func (c *client) probe() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.asked {
		return
	}
	waits := c.run.deliveries.round(c.index)
	if waits || c.run.ending.Load() {
		c.heartbeatLocked()
	}
}

// answered records the reply to a heartbeat.
func (c *client) answered() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = false
	c.answers++
}

// sendLocked sends one message, if the client has a socket.
func (c *client) sendLocked(joinRef, ref, topic, event string, payload json.RawMessage) {
	if c.socket == nil {
		return
	}

	frame := []any{nil, ref, topic, event, payload}
	if joinRef != "" {
		frame[0] = joinRef
	}
	c.socket.write(frame)
}

// serve joins all topics, and handles messages until the socket ends.
func (c *client) serve(ctx context.Context, conn *websocket.Conn) {
	s := &socket{run: c.run, conn: conn}
	open, end := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { s.watch(open) })

	c.opened(s)
	var err error
	for err == nil {
		var data []byte
		data, err = s.read()
		if err == nil {
			err = c.handle(data)
		}
	}

	end()
	watcher.Wait()
	if ctx.Err() == nil { // otherwise the run is over
		c.ended(err)
	}
}

// opened requests all joins on a new socket.
func (c *client) opened(s *socket) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.socket, c.asked = s, false
	for topic := range c.channels {
		c.joinLocked(topic)
	}
}

// ended records that the socket and all its channels have ended.
func (c *client) ended(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.socket = nil
	c.reconnects++
	c.closed[reason(err)]++
	for topic := range c.channels {
		c.leaveLocked(topic)
	}
}

func (c *client) leaveLocked(topic int) {
	if c.channels[topic].joined {
		c.channels[topic].joined = false
		c.run.deliveries.leave(c.index, topic, time.Now())
	}
}

// reason returns why a socket ended. Equal reasons have equal texts, so that they can be
// counted.
func reason(err error) string {
	var closed *websocket.CloseError
	switch {
	case errors.As(err, &closed) && closed.Code != websocket.CloseAbnormalClosure:
		return strings.TrimSpace(fmt.Sprintf("closed with %d %s", closed.Code, closed.Text))
	case errors.Is(err, errCut):
		return err.Error()
	}
	return "connection lost"
}

// reply is the payload of a phx_reply.
type reply struct {
	Status   string          `json:"status"`
	Response json.RawMessage `json:"response"`
}

// handle processes one message.
func (c *client) handle(data []byte) error {
	var join, ref, name, eventName string
	var payload json.RawMessage
	if err := json.Unmarshal(data, &[]any{&join, &ref, &name, &eventName, &payload}); err != nil {
		return fmt.Errorf("invalid message: %w", err)
	}

	// If the client resumes, the ref of a broadcast is its cursor, "s:<epoch>:<offset>". The client's own refs have no
	// colon.
	topic, ownTopic := c.run.topicIndex(name)
	refIsCursor := len(ref) > 1 && ref[1] == ':'
	if ownTopic && refIsCursor {
		c.advance(topic, ref, eventName)
	}

	switch eventName {
	case event:
		var m numbered
		if err := json.Unmarshal(payload, &m); err == nil && ownTopic {
			if m.Publisher == publisherOf(c.index) {
				c.ownArrive.Store(true)
			}
			c.run.deliveries.deliver(c.index, m.Publisher, topic, m.N, time.Now())
		}
	case "phx_reply":
		var r reply
		if err := json.Unmarshal(payload, &r); err != nil {
			return fmt.Errorf("invalid reply: %w", err)
		}
		if ownTopic && ref == renewalRef && r.Status != "ok" {
			c.renewLater(topic, join)
		}
		c.replied(ref, r)
	case "skein:token_expired":
		if ownTopic {
			c.renew(topic, join)
		}
	case "phx_error", "phx_close":
		if ownTopic {
			c.channelEnded(topic, join, eventName+" "+string(payload))
		}
	}
	return nil
}

// advance records the position of a message. It must follow the latest one. Only the event
// skein:cursor may skip positions: those of messages that are not for this client.
func (c *client) advance(topic int, cursor, eventName string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ch := &c.channels[topic]
	at, ok := position.ParsePosition(cursor)
	next := position.Position{Epoch: ch.at.Epoch, Offset: ch.at.Offset + 1}
	follows := ok && at == next
	if ch.joined && eventName == event && !follows {
		c.gaps++
	}
	ch.cursor, ch.at = cursor, at
}

// replied handles the reply to a heartbeat, join or push.
func (c *client) replied(ref string, r reply) {
	if ref == heartbeatRef {
		c.answered()
		return
	}

	// Only a push has a numeric ref. See [client.push] for its format.
	if number, err := strconv.ParseUint(ref, 10, 64); err == nil {
		topics := uint64(len(c.channels))
		if r.Status == "ok" {
			c.run.deliveries.acknowledge(publisherOf(c.index), int(number%topics), number/topics) //nolint:gosec // a topic's index
		} else {
			c.run.refuse(viaSocket, string(r.Response))
		}
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	topic := slices.IndexFunc(c.channels, func(ch channel) bool { return ch.ref == ref })
	if topic < 0 {
		return // a reply to a new token, or to an earlier join
	}
	if r.Status != "ok" {
		c.rejected = fmt.Errorf("the join of %s was rejected: %s", c.run.topic(topic), r.Response)
		c.rejoinLocked(topic)
		return
	}

	recovered := false
	if c.run.options.Resume {
		var response struct {
			Skein struct {
				Cursor    string `json:"cursor"`
				Recovered bool   `json:"recovered"`
			} `json:"_skein"` //nolint:tagliatelle // reserved for Skein
		}
		if err := json.Unmarshal(r.Response, &response); err != nil || response.Skein.Cursor == "" {
			c.rejected = fmt.Errorf("%s has no history: %w", c.run.topic(topic), errNoHistory)
			return
		}
		recovered = response.Skein.Recovered
		c.channels[topic].cursor = response.Skein.Cursor
		c.channels[topic].at, _ = position.ParsePosition(response.Skein.Cursor)
		if !recovered {
			c.reloads[c.run.topic(topic)]++
		}
	}

	c.channels[topic].joined = true
	c.run.deliveries.join(c.index, topic, recovered, time.Now())
}

// channelEnded records that the server closed a channel, and joins it again.
func (c *client) channelEnded(topic int, ref, why string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.channels[topic].ref != ref {
		return // an earlier channel of the topic
	}

	c.leaveLocked(topic)
	c.closed[why]++
	c.rejoinLocked(topic)
}

// rejoinLocked joins a topic again after a delay, unless a new socket has joined it.
func (c *client) rejoinLocked(topic int) {
	ref := c.channels[topic].ref
	time.AfterFunc(rejoinDelay, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.channels[topic].ref == ref {
			c.joinLocked(topic)
		}
	})
}

// ready returns nil if the client has joined all topics, and otherwise the reason.
func (c *client) ready() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for topic, ch := range c.channels {
		if ch.joined {
			continue
		}
		if c.rejected != nil {
			return fmt.Errorf("client %d at %s: %w", c.index+1, c.edge, c.rejected)
		}
		return fmt.Errorf("client %d at %s: no reply to the join of %s", c.index+1, c.edge, c.run.topic(topic))
	}
	return nil
}

// rejections returns 1 if the client has ever recorded a failure, even if a later attempt succeeded, and otherwise 0.
// It also returns 0 if the latest failure was a timeout, because a pause of this process can cause that.
func (c *client) rejections() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	var network net.Error
	timedOut := errors.As(c.rejected, &network) && network.Timeout()
	if c.rejected == nil || timedOut {
		return 0
	}
	return 1
}

// result returns the current result of the client, and the number of its heartbeat replies.
func (c *client) result() (s Subscriber, answers int) {
	c.mu.Lock()
	defer c.mu.Unlock()

	s = c.run.deliveries.result(c.index, publisherName, c.run.topic)
	s.Client, s.Edge = c.index+1, c.edge
	s.Connected = !slices.ContainsFunc(c.channels, func(ch channel) bool { return !ch.joined })
	s.Reconnects = c.reconnects
	s.Closed = maps.Clone(c.closed)
	s.ReloadedTopics = maps.Clone(c.reloads)
	for _, n := range c.reloads {
		s.Reloads += n
	}
	// With push: relay_others, a client that publishes does not get its own messages, so its gaps are no losses.
	if c.ownArrive.Load() || c.index >= socketPublishers {
		s.Gaps = c.gaps
	}
	return s, c.answers
}
