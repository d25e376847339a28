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
	Resume         bool // the sockets follow the cursors of their topics, as streams always do
	Streams        bool // the clients read server-sent events, and count only their joins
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

// run keeps one client connected. The clients of a failed edge spread over all edges.
func (c *clients) run(id int) {
	for attempt := range 100 {
		edge := c.firstEdge(id)
		if attempt > 0 {
			edge = id/len(c.Edges) + attempt
		}
		err := c.session(id, c.Edges[edge%len(c.Edges)])
		c.count(func(n *counts) { n.Error = err.Error() })
		<-time.After(time.Duration(attempt) * 100 * time.Millisecond)
	}
}

// session connects, joins, and reads until the socket or one of its channels ends.
func (c *clients) session(id int, edge string) error {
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
	resume := ""
	if c.Resume {
		resume = `,"_skein":{}`
	}
	for j := range c.Joins {
		topic := topicName(id/c.PerTopic*c.Joins + j)
		if err := socket.Text(fmt.Sprintf(`["%d","%[1]d",%q,"phx_join",{"user_id":"u%d"%s}]`, j, topic, id, resume)); err != nil {
			return err
		}
	}
	joined, last := 0, 0
	defer c.count(func(n *counts) { n.Joined, n.Interrupted = n.Joined-joined, n.Interrupted+joined })
	for {
		_, frame, err := socket.Read()
		switch round := roundOf(frame); {
		case err != nil:
			return err
		case round > last:
			last = round
			c.count(func(n *counts) { n.Delivered++ })
		case round > 0:
			c.count(func(n *counts) { n.Disordered++ })
		case bytes.Contains(frame, []byte(`"status":"ok"`)):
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
