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
	conn       *websocket.Conn
	channels   []channel // by topic
	joins      int       // distinguishes the join requests of one topic
	reconnects int
	closed     map[string]int // numbers of closed sockets and channels by reason
	rejected   error          // the latest error reply to a join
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

// errNoHistory is the reason why a client cannot resume.
var errNoHistory = errors.New("set history.size for its namespace at all edges and routers, or choose other topics with --topic-prefix")

// errCut ends a socket that received nothing, not even heartbeat replies.
var errCut = errors.New("no heartbeat reply")

// live keeps the client connected until ctx ends.
func (c *client) live(ctx context.Context) {
	for tries := 0; ctx.Err() == nil; tries++ {
		if conn := c.connect(ctx); conn != nil {
			tries = 0
			c.receive(ctx, conn)
		}
		if ctx.Err() == nil {
			wait.Sleep(ctx, reconnectDelays[min(tries, len(reconnectDelays)-1)])
		}
	}
}

// connect opens a socket and requests all joins. It returns nil if the edge is
// unreachable or rejects the socket.
func (c *client) connect(ctx context.Context) *websocket.Conn {
	dialer := websocket.Dialer{HandshakeTimeout: 10 * time.Second, TLSClientConfig: c.tls, Proxy: http.ProxyFromEnvironment}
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
	c.mu.Lock()
	c.conn = conn
	c.mu.Unlock()
	for topic := range c.channels {
		c.join(topic)
	}
	return conn
}

// fail records why the client has no channels.
func (c *client) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rejected = err
}

// join requests the join of a topic.
func (c *client) join(topic int) {
	c.mu.Lock()
	defer c.mu.Unlock()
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
	if c.conn == nil || !c.channels[topic].joined {
		return
	}
	n := c.run.deliveries.send(publisherOf(c.index), topic)
	ref := strconv.FormatUint(n*uint64(len(c.channels))+uint64(topic), 10) //nolint:gosec // a topic's index
	c.sendLocked(c.channels[topic].ref, ref, c.run.topic(topic), event, payload(publisherOf(c.index), n))
}

// heartbeat keeps the connection alive.
func (c *client) heartbeat() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != nil {
		c.sendLocked("", "heartbeat", "phoenix", "heartbeat", json.RawMessage(`{}`))
	}
}

// sendLocked sends one message. After a failed write it closes the socket, so that
// receive ends.
func (c *client) sendLocked(joinRef, ref, topic, event string, payload json.RawMessage) {
	if c.conn == nil {
		return
	}
	frame := []any{nil, ref, topic, event, payload}
	if joinRef != "" {
		frame[0] = joinRef
	}
	_ = c.conn.SetWriteDeadline(time.Now().Add(5 * time.Second))
	if err := c.conn.WriteJSON(frame); err != nil {
		_ = c.conn.Close()
	}
}

// receive handles messages until the socket ends.
func (c *client) receive(ctx context.Context, conn *websocket.Conn) {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	var err error
	for err == nil {
		_ = conn.SetReadDeadline(time.Now().Add(heartbeatInterval + 10*time.Second))
		var data []byte
		if _, data, err = conn.ReadMessage(); err == nil {
			err = c.handle(data)
		}
	}
	_ = conn.Close()
	if ctx.Err() != nil {
		return // the run is over
	}
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		err = errCut
	}
	c.ended(err)
}

// ended records that the socket and all its channels have ended.
func (c *client) ended(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conn = nil
	c.reconnects++
	c.closed[reason(err)]++
	for topic := range c.channels {
		c.leaveLocked(topic, errors.Is(err, errCut))
	}
}

func (c *client) leaveLocked(topic int, cut bool) {
	if c.channels[topic].joined {
		c.channels[topic].joined = false
		c.run.deliveries.leave(c.index, topic, cut, time.Now())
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
	var join, ref, name, what string
	var payload json.RawMessage
	if err := json.Unmarshal(data, &[]any{&join, &ref, &name, &what, &payload}); err != nil {
		return fmt.Errorf("invalid message: %w", err)
	}
	topic, ok := c.run.topicIndex(name)
	if ok && len(ref) > 1 && ref[1] == ':' {
		c.advance(topic, ref, what)
	}
	switch what {
	case event:
		var m numbered
		if err := json.Unmarshal(payload, &m); err == nil && ok {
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
		if ok && ref == renewalRef && r.Status != "ok" {
			c.renewLater(topic, join)
		}
		c.replied(ref, r)
	case "skein:token_expired":
		if ok {
			c.renew(topic, join)
		}
	case "phx_error", "phx_close":
		if ok {
			c.channelEnded(topic, join, what+" "+string(payload))
		}
	}
	return nil
}

// advance records the position of a message. It must follow the latest one. Only the event
// skein:cursor may skip positions: those of messages that are not for this client.
func (c *client) advance(topic int, cursor, what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ch := &c.channels[topic]
	at, ok := position.ParsePosition(cursor)
	if ch.joined && what == event && (!ok || at != (position.Position{Epoch: ch.at.Epoch, Offset: ch.at.Offset + 1})) {
		c.gaps++
	}
	ch.cursor, ch.at = cursor, at
}

// replied handles the reply to a join or push.
func (c *client) replied(ref string, r reply) {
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
		return // a heartbeat reply, or a reply to an earlier join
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
		recovered, c.channels[topic].cursor = response.Skein.Recovered, response.Skein.Cursor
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
	c.leaveLocked(topic, false)
	c.closed[why]++
	c.rejoinLocked(topic)
}

// rejoinLocked joins a topic again after a delay, unless a new socket has joined it.
func (c *client) rejoinLocked(topic int) {
	ref := c.channels[topic].ref
	time.AfterFunc(rejoinDelay, func() {
		c.mu.Lock()
		replaced := c.channels[topic].ref != ref
		c.mu.Unlock()
		if !replaced {
			c.join(topic)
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

// rejections returns 1 if the latest attempt to connect or join failed, otherwise 0.
func (c *client) rejections() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rejected != nil {
		return 1
	}
	return 0
}

// interruptions adds to the result how often and why sockets and channels ended.
func (c *client) interruptions(s *Subscriber) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Reconnects, s.Closed, s.ReloadedTopics = c.reconnects, maps.Clone(c.closed), maps.Clone(c.reloads)
	for _, n := range c.reloads {
		s.Reloads += n
	}
	if c.ownArrive.Load() || c.index >= socketPublishers { // with push: relay_others, the positions of its own messages are missing
		s.Gaps = c.gaps
	}
}
