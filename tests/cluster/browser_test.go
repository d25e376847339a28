package cluster

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/tests/cluster/internal/checker"
)

// script is a Node process with phoenix.js and clients/js. It runs only between an event and
// its response, while virtual time stands still.
type script struct {
	events  *json.Encoder
	effects *json.Decoder
}

// startScript must be called outside of a bubble.
func startScript(t *testing.T) script {
	t.Helper()
	const path = "../phoenixjs/lib/virtual-browser.mjs"
	for _, file := range []string{path, "../../clients/js/index.js", "../phoenixjs/node_modules/phoenix"} {
		if _, err := os.Stat(file); err != nil { // this also makes go test notice changes
			t.Fatalf("%v: run npm ci in tests/phoenixjs first", err)
		}
	}
	node := exec.Command("node", path)
	node.Stderr = os.Stderr
	in, _ := node.StdinPipe()
	out, _ := node.StdoutPipe()
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		in.Close()
		node.Wait()
	})
	return script{json.NewEncoder(in), json.NewDecoder(out)}
}

// event is a message to or from the script.
type event struct {
	Kind    string      `json:"kind"`
	Now     int64       `json:"now"`
	Page    string      `json:"page,omitempty"`
	ID      int         `json:"id,omitempty"` // of a WebSocket or request
	Topic   string      `json:"topic,omitempty"`
	N       int         `json:"n"`
	Cursor  string      `json:"cursor,omitempty"`
	Method  string      `json:"method,omitempty"`
	Path    string      `json:"path,omitempty"`
	Headers http.Header `json:"headers,omitempty"`
	Text    string      `json:"text,omitempty"`
	Binary  []byte      `json:"binary,omitempty"`
}

// browser is the clock and the network of a script.
type browser struct {
	world         *world
	http          *http.Transport
	channelErrors atomic.Int64 // number of phx_error frames on WebSockets

	mu      sync.Mutex // guards the fields below, and the sites of the pages
	script  script
	timer   *time.Timer
	pages   map[string]*page
	sockets map[int]net.Conn
	aborts  map[int]context.CancelFunc
}

const browserHost = "10.9.7.7"

func newBrowser(w *world, s script) *browser {
	b := &browser{world: w, script: s, pages: map[string]*page{}, sockets: map[int]net.Conn{}, aborts: map[int]context.CancelFunc{}}
	b.http = &http.Transport{MaxIdleConnsPerHost: 8, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return w.network.dial(ctx, browserHost, address)
	}}
	b.timer = time.AfterFunc(time.Hour, func() { b.send(event{Kind: "time"}) })
	b.send(event{Kind: "reset", N: w.random.IntN(1 << 30)})
	return b
}

// send passes an event to the script, and executes its effects.
func (b *browser) send(e event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.world.ctx.Err() != nil {
		return
	}
	e.Now = time.Now().UnixMilli()
	b.trace(e)
	var effects []event
	err := b.script.events.Encode(e)
	if err == nil {
		err = b.script.effects.Decode(&effects)
	}
	if err != nil {
		b.world.t.Errorf("script failed at %+v: %v", e, err)
	}
	for _, effect := range effects {
		b.trace(effect)
		b.execute(effect)
	}
}

func (b *browser) trace(e event) {
	switch {
	case e.Text != "":
		b.world.trace("connection", e.ID, e.Page, e.Kind, e.Text)
	case e.Page != "" && e.ID == 0:
		b.world.trace(e.Page, e.Kind, e.N, e.Topic, e.Cursor)
	}
}

func (b *browser) execute(e event) {
	switch p := b.pages[e.Page]; e.Kind {
	case "wake":
		b.timer.Reset(time.Duration(e.N) * time.Millisecond)
	case "dial":
		b.start(e, b.websocket)
	case "request":
		b.start(e, b.request)
	case "send":
		b.sockets[e.ID].Write(wsframe.AppendClient(nil, wsframe.Text, true, [4]byte{1, 2, 3, 4}, []byte(e.Text)))
	case "abort":
		b.aborts[e.ID]()
	case "acknowledge":
		b.world.checker.Acknowledge(e.N, "")
	case "reject":
		b.world.checker.Reject(e.N, e.Text)
	case "load":
		p.topics[e.Topic].Load(e.Cursor)
	case "receive":
		p.topics[e.Topic].Receive(e.N, e.Cursor)
	case "interrupt":
		for topic, s := range p.topics {
			if e.Topic == "" || e.Topic == topic {
				s.Interrupt()
			}
		}
	}
}

// start opens a connection to the next edge, like a load balancer without sticky sessions.
func (b *browser) start(e event, run func(ctx context.Context, address string, e event) error) {
	ctx, abort := context.WithCancel(b.world.ctx)
	b.aborts[e.ID] = abort
	edges, turn := b.pages[e.Page].site.listed(), len(b.aborts)
	b.world.running.Go(func() {
		if len(edges) == 0 || run(ctx, edges[turn%len(edges)].clients, e) != nil {
			b.send(event{Kind: "closed", ID: e.ID})
		}
	})
}

func (b *browser) websocket(ctx context.Context, address string, e event) error {
	conn, err := b.world.network.dial(ctx, browserHost, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	context.AfterFunc(ctx, func() { conn.Close() })
	read, err := upgrade(conn)
	if err != nil {
		return err
	}
	b.mu.Lock()
	b.sockets[e.ID] = conn
	b.mu.Unlock()
	b.send(event{Kind: "opened", ID: e.ID})
	for {
		switch op, payload, err := readFrame(read); {
		case err != nil:
			return err
		case op == wsframe.Close:
			return io.EOF
		case op == wsframe.Text:
			if strings.Contains(string(payload), `"phx_error"`) {
				b.channelErrors.Add(1)
			}
			b.send(event{Kind: "received", ID: e.ID, Text: string(payload)})
		case op == wsframe.Binary:
			b.send(event{Kind: "received", ID: e.ID, Binary: payload})
		}
	}
}

func (b *browser) request(ctx context.Context, address string, e event) error {
	req, err := http.NewRequestWithContext(ctx, e.Method, "http://"+address+e.Path, strings.NewReader(e.Text))
	if err != nil {
		return err
	}
	req.Header = e.Headers
	resp, err := b.http.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil {
		b.send(event{Kind: "received", ID: e.ID, Text: string(body)})
	}
	return err
}

// page is an application with one socket of phoenix.js.
type page struct {
	browser *browser
	name    string
	site    *site
	topics  map[string]*checker.Subscriber
}

// openPage adds a page with the transport "websocket" or "longpoll".
func (s *site) openPage(transport string, topics ...string) *page {
	b := s.world.browser
	p := &page{browser: b, site: s}
	p.name, p.topics = s.register(p, transport, topics)
	b.mu.Lock()
	b.pages[p.name] = p
	b.mu.Unlock()
	p.do(event{Kind: "open", Text: transport})
	for _, topic := range topics {
		p.do(event{Kind: "join", Topic: topic})
	}
	return p
}

func (p *page) do(e event) {
	e.Page = p.name
	p.browser.send(e)
}

func (p *page) connect()      { p.do(event{Kind: "connect"}) }
func (p *page) disconnect()   { p.do(event{Kind: "disconnect"}) }
func (p *page) loseResponse() { p.do(event{Kind: "loseResponse"}) }

func (p *page) stallJoin(d time.Duration) { p.do(event{Kind: "stallJoin", N: int(d.Milliseconds())}) }

func (p *page) push(topic string) {
	n := p.browser.world.checker.Publish(checker.Message{Topic: topic, Source: p.site.size.site})
	p.do(event{Kind: "push", Topic: topic, N: n})
}

// move disconnects the page. It will connect to another site.
func (p *page) move(to *site) {
	p.disconnect()
	p.browser.mu.Lock()
	defer p.browser.mu.Unlock()
	p.site = to
}
