//go:build bench && linux

package bench

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// dialect has all that a [caller] does differently for each product. n numbers the requests of a socket.
type dialect interface {
	protocol

	// greeting returns the requests that a new socket has to send first.
	greeting() []string
	// join continues after the position in an earlier reply, if there is one.
	join(n int, topic string, earlier []byte) string
	// send is a push that the client can repeat. follows says that the previous one has no reply yet.
	send(n int, topic, payload string, follows bool) string
	// list returns the requests after which the presence list of a joined topic arrives.
	list(n int, topic string) []string
	// stream returns the path of server-sent events. Their first event says that all topics are joined.
	stream(topics []string) string
	// kind classifies a message of the server.
	kind(message []byte) messageKind
}

type messageKind int

const (
	otherMessage messageKind = iota
	okReply
	failedReply
	delivery
	presenceList
	ping
)

func dialectOf(c contender) dialect {
	if c == centrifugo {
		return centrifuge{}
	}
	return phoenix{}
}

func (phoenix) greeting() []string { return nil }

var cursorInReply = regexp.MustCompile(`"cursor":("[^"]*")`)

func (phoenix) join(n int, topic string, earlier []byte) string {
	since := []byte("null")
	if earlier != nil {
		since = cursorInReply.FindSubmatch(earlier)[1]
	}
	return fmt.Sprintf(`["1","%d",%q,"phx_join",{"user_id":"ada","_skein":{"since":%s}}]`, n, topic, since)
}

func (phoenix) send(n int, topic, payload string, follows bool) string {
	ref := fmt.Sprint(n)
	if follows {
		ref += ";next"
	}
	return fmt.Sprintf(`["1","%s;key=%s",%q,"bench",%s]`, ref, rand.Text(), topic, payload)
}

func (phoenix) list(int, string) []string { return nil }

func (phoenix) stream(topics []string) string {
	return "/socket/sse?" + url.Values{"topic": topics}.Encode()
}

func (phoenix) kind(message []byte) messageKind {
	fields := bytes.SplitN(message, []byte(","), 5) // join_ref, ref, topic, event and payload
	switch string(fields[3]) {
	case `"bench"`:
		return delivery
	case `"presence_state"`:
		return presenceList
	case `"phx_error"`:
		return failedReply
	case `"phx_reply"`:
		if bytes.Contains(fields[4], []byte(`"status":"ok"`)) {
			return okReply
		}
		return failedReply
	}
	return otherMessage
}

func (centrifuge) greeting() []string { return []string{`{"id":1,"connect":{}}`} }

func (centrifuge) join(n int, topic string, earlier []byte) string {
	if earlier == nil {
		return fmt.Sprintf(`{"id":%d,"subscribe":{"channel":%q}}`, n+2, topic)
	}

	var reply struct {
		Subscribe struct {
			Epoch  string `json:"epoch"`
			Offset int    `json:"offset"`
		} `json:"subscribe"`
	}
	if err := json.Unmarshal(earlier, &reply); err != nil {
		panic(err)
	}
	const frame = `{"id":%d,"subscribe":{"channel":%q,"recover":true,"epoch":%q,"offset":%d}}`
	return fmt.Sprintf(frame, n+2, topic, reply.Subscribe.Epoch, reply.Subscribe.Offset)
}

// send is a plain push, because Centrifugo has no other.
func (c centrifuge) send(n int, topic, payload string, _ bool) string {
	return c.push(n, topic, payload)
}

func (centrifuge) list(n int, topic string) []string {
	return []string{fmt.Sprintf(`{"id":%d,"presence":{"channel":%q}}`, n+2, topic)}
}

func (centrifuge) stream(topics []string) string {
	request := `{"subs":{"` + strings.Join(topics, `":{},"`) + `":{}}}`
	return "/connection/uni_sse?" + url.Values{"cf_connect": {request}}.Encode()
}

func (centrifuge) kind(message []byte) messageKind {
	switch {
	case string(message) == "{}":
		return ping
	case bytes.HasPrefix(message, []byte(`{"push":`)):
		return delivery
	case bytes.Contains(message, []byte(`"error":`)):
		return failedReply
	case bytes.Contains(message, []byte(`"presence":`)):
		return presenceList
	}
	return okReply
}

// site is where the clients of a product connect.
type site struct {
	t       *testing.T
	dialect dialect
	address string
	tls     *tls.Config // nil without TLS
}

var topicsSoFar atomic.Int64

// newTopics returns topics that nobody has used.
func newTopics(namespace string, count int) (topics []string) {
	for range count {
		topics = append(topics, fmt.Sprint(namespace, ":", topicsSoFar.Add(1)))
	}
	return topics
}

func newTopic(namespace string) string { return newTopics(namespace, 1)[0] }

// caller is a client without a library, so that no timer or queue of its own shows in a figure.
type caller struct {
	site

	socket   *wsclient.Conn
	requests int
	received [ping]chan []byte // by kind
}

// dial opens a socket, without waiting for the reply to its greeting.
func (s site) dial() *caller {
	conn, err := net.Dial("tcp", s.address)
	check(s.t, err)
	if s.tls != nil {
		conn = tls.Client(conn, s.tls)
	}
	socket, response, err := wsclient.UpgradeOver(conn, s.address, s.dialect.path(), nil)
	check(s.t, err)
	if socket == nil {
		s.t.Fatalf("the handshake failed with %d: %s", response.Status, response.Body)
	}
	s.t.Cleanup(func() { socket.Close() })

	c := &caller{site: s, socket: socket}
	for kind := range c.received {
		c.received[kind] = make(chan []byte, 1000)
	}
	go c.read()
	c.write(s.dialect.greeting()...)
	return c
}

// open returns a socket that the server has admitted.
func (s site) open() *caller {
	c := s.dial()
	c.await(okReply, len(s.dialect.greeting()))
	return c
}

// openStream returns when server-sent events have joined their topics.
func (s site) openStream(topics []string) {
	client := http.Client{Transport: &http.Transport{TLSClientConfig: s.tls}, Timeout: process.Patience}
	scheme := "http://"
	if s.tls != nil {
		scheme = "https://"
	}
	response, err := client.Get(scheme + s.address + s.dialect.stream(topics))
	check(s.t, err)
	defer response.Body.Close()

	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		joined := strings.HasPrefix(lines.Text(), "data:") && strings.Contains(lines.Text(), `"`+topics[0]+`"`)
		if joined {
			return
		}
	}
	s.t.Fatalf("the stream has ended with the status %s before it joined %s", response.Status, topics[0])
}

func (c *caller) read() {
	for {
		_, frame, err := c.socket.Read()
		if err != nil {
			c.received[failedReply] <- []byte(err.Error())
			return
		}

		for message := range bytes.Lines(frame) { // Centrifugo combines them
			switch kind := c.dialect.kind(bytes.TrimSpace(message)); kind {
			case ping:
				c.socket.Text("{}") // the next read reports a broken socket
			case otherMessage:
			default:
				c.received[kind] <- message
			}
		}
	}
}

func (c *caller) write(requests ...string) {
	for _, request := range requests {
		check(c.t, c.socket.Text(request))
	}
}

// await takes a number of messages, and returns the last.
func (c *caller) await(kind messageKind, count int) (last []byte) {
	for range count {
		select {
		case last = <-c.received[kind]:
		case failure := <-c.received[failedReply]:
			c.t.Fatalf("received %.300s", failure)
		case <-time.After(process.Patience):
			c.t.Fatalf("no message of the kind %d has arrived", kind)
		}
	}
	return last
}

func (c *caller) next() int {
	c.requests++
	return c.requests
}

// join joins topics at once, and returns the last reply.
func (c *caller) join(topics ...string) []byte {
	for _, topic := range topics {
		c.write(c.dialect.join(c.next(), topic, nil))
	}
	return c.await(okReply, len(topics))
}

// resume joins a topic again, and returns when the missed messages have arrived.
func (c *caller) resume(topic string, earlier []byte, missed int) {
	c.write(c.dialect.join(c.next(), topic, earlier))
	reply := c.await(okReply, 1)
	if !bytes.Contains(reply, []byte(`"recovered":true`)) {
		c.t.Fatalf("received %.300s", reply)
	}
	inReply := bytes.Count(reply, []byte(`"data":`)) // that is where Centrifugo sends them
	c.await(delivery, missed-inReply)
}

// joinWithList returns when the presence list of a topic has arrived.
func (c *caller) joinWithList(topic string) {
	c.write(c.dialect.join(c.next(), topic, nil))
	c.write(c.dialect.list(c.next(), topic)...)
	c.await(okReply, 1)
	c.await(presenceList, 1)
}

// push sends messages at once, and returns when each has its reply and its broadcast.
func (c *caller) push(topic, payload string, count int) {
	for range count {
		c.write(c.dialect.push(c.next(), topic, payload))
	}
	c.confirm(count)
}

// send is like push, with push keys.
func (c *caller) send(topic string, count int) {
	for i := range count {
		c.write(c.dialect.send(c.next(), topic, "{}", i > 0))
	}
	c.confirm(count)
}

func (c *caller) confirm(pushes int) {
	c.await(okReply, pushes)
	c.await(delivery, pushes)
}
