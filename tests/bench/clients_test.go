//go:build bench && linux

package bench

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strconv"
	"sync"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/skein-mesh/skein/tests/wsclient"
)

// population describes clients that do what those of skein bench do not: they use tokens
// and TLS, and they reconnect. They send no heartbeats.
type population struct {
	Edges          []string
	First, Sockets int           // the sockets are numbered from First
	PerTopic       int           // sockets that join the same topics
	Span           int           // edges that share the sockets of a topic; 0 for all
	Joins          int           // of each socket
	Concurrency    int           // of handshakes and joins
	Spread         time.Duration // of the first connects
	Secret         string
	TLS            bool
	Resume         bool   // the sockets follow the cursors of their topics, as streams always do
	Streams        bool   // the clients read server-sent events, and count only their joins
	Standby        string // edge for all reconnects; empty for Edges
}

// firstEdge returns the index of the edge to which a client connects first.
func (p population) firstEdge(id int) int {
	if p.Span > 0 {
		id = id/p.PerTopic*p.Span + id%p.Span
	}
	return id % len(p.Edges)
}

// socketsOf returns the number of clients that connect to an edge first.
func (p population) socketsOf(edge int) (n int) {
	for id := range p.Sockets {
		if p.firstEdge(id) == edge {
			n++
		}
	}
	return n
}

// counts is what clients have experienced.
type counts struct {
	Joined      int // channels, at this time
	Interrupted int // channels that were joined and have ended
	Delivered   int
	Disordered  int    // broadcasts that were repeated, or came after a later one
	Unrecovered int    // joins with a cursor whose missed messages were not available
	Error       string // the latest reason for a reconnect
}

// clients is the state of a client process.
type clients struct {
	population
	connecting chan struct{}

	mu     sync.Mutex
	counts counts
}

// serveClients runs the population that it reads from standard input. It responds to each
// further value with the counts. The sockets end with the process.
func serveClients() error {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var c clients
	if err := in.Decode(&c.population); err != nil {
		return err
	}
	c.connecting = make(chan struct{}, c.Concurrency)
	for i := range c.Sockets {
		time.AfterFunc(c.Spread*time.Duration(i)/time.Duration(c.Sockets), func() { c.run(c.First + i) })
	}
	var err error
	for err == nil && in.Decode(&struct{}{}) == nil {
		c.count(func(n *counts) { err = out.Encode(n) })
	}
	return err
}

func (c *clients) count(change func(*counts)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.counts)
}

// channel is what a client knows about one of its topics.
type channel struct {
	round  int    // of the latest broadcast
	cursor string // as JSON; empty before the first join
}

var cursorField = regexp.MustCompile(`"cursor":("[^"]+")`)

// run keeps one client connected. The clients of a failed edge spread over all edges.
func (c *clients) run(id int) {
	channels := make([]channel, c.Joins)
	for attempt := range 100 {
		edge := c.Edges[c.firstEdge(id)]
		if attempt > 0 {
			edge = cmp.Or(c.Standby, c.Edges[(id/len(c.Edges)+attempt)%len(c.Edges)])
		}
		if !c.Resume {
			clear(channels)
		}
		err := c.session(id, edge, channels)
		c.count(func(n *counts) { n.Error = err.Error() })
		<-time.After(time.Duration(attempt) * 100 * time.Millisecond)
	}
}

// session connects, joins, and reads until the socket or one of its channels ends.
func (c *clients) session(id int, edge string, channels []channel) error {
	c.connecting <- struct{}{}
	connected := sync.OnceFunc(func() { <-c.connecting })
	defer connected()
	if c.Streams {
		return c.stream(id, edge, connected)
	}
	socket, err := c.dial(id, edge)
	if err != nil {
		return err
	}
	defer socket.Close()
	byTopic := map[string]*channel{}
	for j := range channels {
		topic, resume := topicName(id/c.PerTopic*c.Joins+j), ""
		byTopic[strconv.Quote(topic)] = &channels[j]
		if c.Resume {
			resume = `,"_skein":{"since":` + cmp.Or(channels[j].cursor, "null") + `}`
		}
		if err := socket.Text(fmt.Sprintf(`["%d","%[1]d",%q,"phx_join",{"user_id":"u%d"%s}]`, j, topic, id, resume)); err != nil {
			return err
		}
	}
	joined := 0
	defer c.count(func(n *counts) { n.Joined, n.Interrupted = n.Joined-joined, n.Interrupted+joined })
	for {
		_, frame, err := socket.Read()
		if err != nil {
			return err
		}
		fields := bytes.SplitN(frame, []byte(","), 4) // join_ref, ref, topic and the rest
		if len(fields) < 4 || byTopic[string(fields[2])] == nil {
			return fmt.Errorf("received %s", frame)
		}
		switch ch, round := byTopic[string(fields[2])], roundOf(frame); {
		case round > ch.round:
			ch.round, ch.cursor = round, string(fields[1])
			c.count(func(n *counts) { n.Delivered++ })
		case round > 0:
			c.count(func(n *counts) { n.Disordered++ })
		case bytes.Contains(frame, []byte(`"status":"ok"`)):
			if ch.cursor != "" && !bytes.Contains(frame, []byte(`"recovered":true`)) {
				c.count(func(n *counts) { n.Unrecovered++ })
			}
			if cursor := cursorField.FindSubmatch(frame); cursor != nil {
				ch.cursor = string(cursor[1])
			}
			c.count(func(n *counts) { n.Joined++ })
			if joined++; joined == c.Joins {
				connected()
			}
		default:
			return fmt.Errorf("received %s", frame)
		}
	}
}

// stream is session for server-sent events.
func (c *clients) stream(id int, edge string, connected func()) error {
	path, err := c.withToken(fmt.Sprint("/socket/sse?user_id=u", id), id)
	if err != nil {
		return err
	}
	for j := range c.Joins {
		path += "&topic=" + topicName(id/c.PerTopic*c.Joins+j)
	}
	conn, err := (&net.Dialer{KeepAlive: -1}).Dial("tcp", edge)
	if err != nil {
		return err
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nAccept: text/event-stream\r\n\r\n", path, edge)
	joined, lines := 0, bufio.NewScanner(conn)
	for lines.Scan() {
		if lines.Text() == "event: skein:joined" {
			joined++
			c.count(func(n *counts) { n.Joined++ })
			connected()
		}
	}
	c.count(func(n *counts) { n.Joined, n.Interrupted = n.Joined-joined, n.Interrupted+joined })
	return cmp.Or(lines.Err(), io.EOF)
}

// withToken adds the token of a client to a path with a query, if the clients have tokens.
func (c *clients) withToken(path string, id int) (string, error) {
	if c.Secret == "" {
		return path, nil
	}
	user := fmt.Sprint("user-", id)
	claims := jwt.MapClaims{"sub": user, "email": user + "@example.com", "role": "member", "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(c.Secret))
	return path + "&token=" + token, err
}

func (c *clients) dial(id int, edge string) (*wsclient.Conn, error) {
	path, err := c.withToken(wsclient.Path, id)
	if err != nil {
		return nil, err
	}
	conn, err := (&net.Dialer{KeepAlive: -1}).Dial("tcp", edge)
	if err != nil {
		return nil, err
	}
	if c.TLS {
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}})
	}
	socket, response, err := wsclient.UpgradeOver(conn, edge, path, nil)
	if err == nil && socket == nil {
		err = fmt.Errorf("upgrade rejected with %d", response.Status)
	}
	return socket, err
}

func topicName(i int) string { return "room:" + strconv.Itoa(i) }

// roundOf returns the number of a broadcast in its topic, or 0 for other frames.
func roundOf(frame []byte) int {
	_, rest, _ := bytes.Cut(frame, []byte(`{"round":"`))
	digits, _, _ := bytes.Cut(rest, []byte(`"`))
	round, _ := strconv.Atoi(string(digits))
	return round
}

func payloadOf(round int) string {
	return fmt.Sprintf(`{"round":"%0*d"}`, payloadBytes-len(`{"round":""}`), round)
}
