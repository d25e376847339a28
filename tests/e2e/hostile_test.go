//go:build e2e

package e2e

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	gopsutil "github.com/shirou/gopsutil/v4/process"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// TestHostileClientsDoNotAffectOthers attacks an edge in many ways, while other clients
// exchange messages.
func TestHostileClientsDoNotAffectOthers(t *testing.T) {
	t.Parallel()
	f := startFleet(t, "--compress", "--sockets-per-ip", "1500", "--longpoll-window", "5s")
	// Otherwise, presence would move clients away from the attacked edge. It accepts this
	// command after an edge has reported to it.
	process.Eventually(t, time.Minute, "rebalancing is paused", func() bool {
		_, _, code := run(t, "skein", f.at("rebalance", "pause")...)
		return code == 0
	})
	before := f.edges[0].memory(t)
	for _, attack := range append([]attack{
		{"garbage", garbage},
		{"broken frames", brokenFrames},
		{"oversized frame", oversizedFrame},
		{"oversized message in fragments", oversizedMessage},
		{"compressed data without negotiation", compressedBomb},
		{"slow reader", slowReader},
		{"slow request headers", slowHead},
		{"1000 half-open connections", halfOpen},
		{"sockets without a close frame", vanish},
		{"flood of joins", joinFlood},
		{"control characters in names", hostileNames},
	}, furtherAttacks()...) {
		t.Run(attack.name, func(t *testing.T) {
			n := newNeighbour(t, f.edges[0])
			attack.run(t, f)
			n.undisturbed(t)
			newcomer := connect(t, f.edges[0], nil)
			newcomer.join(t, "room:newcomer")
		})
	}
	if grown := f.edges[0].memory(t) - before; grown > 256<<20 {
		t.Errorf("the memory of the edge grew by %d MiB", grown>>20)
	}
}

// attack is one kind of hostile behaviour.
type attack struct {
	name string
	run  func(*testing.T, *fleet)
}

// memory returns the resident memory of the edge in bytes.
func (e *edge) memory(t *testing.T) int64 {
	t.Helper()
	p, err := gopsutil.NewProcess(int32(e.Cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	info, err := p.MemoryInfo()
	if err != nil {
		t.Fatal(err)
	}
	return int64(info.RSS)
}

// expectEnd fails the test unless the server closes the socket with one of the codes.
func expectEnd(t *testing.T, w *wsclient.Conn, codes ...int) {
	t.Helper()
	code, err := w.Ending(20 * time.Second)
	if err != nil || !slices.Contains(codes, code) {
		t.Errorf("the socket was closed with %d, %v; want one of %v", code, err, codes)
	}
	_ = w.Close()
}

func garbage(t *testing.T, f *fleet) {
	for _, text := range []string{
		"", "hello", "null", "{}", "[]", `["1","1","room:a","phx_join"]`, `["1","1","room:a","phx_join",{`,
		strings.Repeat("[", 5000), `["1","1","room:a","e",{"a":"\ud800"}]`, "\"\x00\"", `["1","1","room:a","e",1e999]`,
	} {
		w := dial(t, f.edges[0].listen)
		_ = w.Text(text)
		expectEnd(t, w, 1011)
	}
	for _, data := range [][]byte{{}, {0}, {9, 9, 9}, {0, 255, 255, 255, 255}, {1, 1, 1, 1, 1, 'a'}, {2, 1, 1, 'a', 'b', 'c'}} {
		w := dial(t, f.edges[0].listen)
		_ = w.Send(wsclient.Binary, data)
		expectEnd(t, w, 1011)
	}
	for range 50 {
		noise := make([]byte, 4096)
		_, _ = rand.Read(noise)
		w := dial(t, f.edges[0].listen)
		_ = w.Raw(noise)
		_ = w.Raw(noise)
		_ = w.Close()
	}
}

func brokenFrames(t *testing.T, f *fleet) {
	heartbeat := []byte(`[null,"1","phoenix","heartbeat",{}]`)
	unmasked := append([]byte{0x81, byte(len(heartbeat))}, heartbeat...)
	for name, c := range map[string]struct {
		frame []byte
		codes []int
	}{
		"not masked":             {unmasked, []int{1002}},
		"reserved bit":           {wsclient.Frame(0xC1, heartbeat), []int{1002}},
		"reserved opcode":        {wsclient.Frame(0x83, heartbeat), []int{1002}},
		"orphan continuation":    {wsclient.Frame(0x80, heartbeat), []int{1002}},
		"fragmented ping":        {wsclient.Frame(0x09, []byte("x")), []int{1002}},
		"ping of 126 bytes":      {wsclient.Frame(0x89, make([]byte, 126)), []int{1002}},
		"text inside fragments":  {slices.Concat(wsclient.Frame(0x01, heartbeat[:5]), wsclient.Frame(0x81, heartbeat)), []int{1002}},
		"text that is not UTF-8": {wsclient.Frame(0x81, []byte("[null,\"1\",\"phoenix\",\"\xff\",{}]")), []int{1007, 1011, 1002}},
		"invalid close code":     {wsclient.Frame(0x88, []byte{0x03, 0xED}), []int{1002}},
		"negative length":        {[]byte{0x81, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 1, 2, 3, 4}, []int{1002, 1009}},
	} {
		t.Run(name, func(t *testing.T) {
			w := dial(t, f.edges[0].listen)
			_ = w.Raw(c.frame)
			expectEnd(t, w, c.codes...)
		})
	}
}

func oversizedFrame(t *testing.T, f *fleet) {
	for range 20 {
		w := dial(t, f.edges[0].listen)
		_ = w.Raw([]byte{0x81, 0xFF, 0, 0, 0x01, 0, 0, 0, 0, 0, 1, 2, 3, 4}) // announces a terabyte
		for range 100 {
			if w.Raw(make([]byte, 10_000)) != nil {
				break
			}
		}
		expectEnd(t, w, 1009, 1006)
	}
}

func oversizedMessage(t *testing.T, f *fleet) {
	w := dial(t, f.edges[0].listen)
	_ = w.Raw(wsclient.Frame(0x01, []byte(`[null,"1","room:a","e",{"x":"`)))
	chunk := bytes.Repeat([]byte("x"), 60_000)
	for range 2000 { // 120 MB in fragments, each within any limit
		if w.Raw(wsclient.Frame(0x00, chunk)) != nil {
			break
		}
	}
	expectEnd(t, w, 1009, 1006)
}

func compressedBomb(t *testing.T, f *fleet) {
	for range 20 {
		w := dial(t, f.edges[0].listen)
		_ = w.Raw(wsclient.Frame(0xC1, bytes.Repeat([]byte{0x4c, 0x80, 0x00}, 1000)))
		expectEnd(t, w, 1002)
	}
}

// slowReader joins a busy topic and stops reading. The edge must close this socket, while
// another client in the topic must receive every message.
func slowReader(t *testing.T, f *fleet) {
	const topic, count = "room:busy", 4000
	slow := dial(t, f.edges[0].listen)
	_ = slow.Text(`["1","1","` + topic + `","phx_join",{}]`)
	if _, _, err := slow.Read(); err != nil {
		t.Fatal(err)
	}
	var got atomic.Int64
	twin := connect(t, f.edges[0], func(message) { got.Add(1) })
	twin.join(t, topic)
	busy := connect(t, f.edges[1], nil)
	busy.join(t, topic)
	padding := strings.Repeat("x", 4000)
	for i := range count {
		err := busy.request(topic, "flood", map[string]any{"i": i, "padding": padding}, func(status string, response json.RawMessage) {
			if status != "ok" {
				t.Errorf("push %d: %s %s", i, status, response)
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		if i%20 == 19 { // a normal client can read at this rate on any machine
			process.Eventually(t, process.Patience, "the other client receives every message", func() bool { return got.Load() == int64(i+1) || twin.err() != nil })
		}
	}
	twin.stays(t, "the other client")
	// The client first reads the data that the kernel buffered.
	expectEnd(t, slow, 1013, 1006)
}

// slowHead sends the headers of a request byte by byte, without an end.
func slowHead(t *testing.T, f *fleet) {
	var drips sync.WaitGroup
	for range 50 {
		conn, err := net.DialTimeout("tcp", f.edges[0].listen, 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		drips.Go(func() { drip(conn) })
	}
	within(t, 45*time.Second, "the edge closed every slow connection", drips.Wait)
}

func drip(conn net.Conn) {
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, conn)
		close(ended)
	}()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	_, _ = io.WriteString(conn, "GET /socket/websocket?vsn=2.0.0 HTTP/1.1\r\nX-Slow: ")
	for {
		select {
		case <-ended:
			return
		case <-tick.C:
			if _, err := io.WriteString(conn, "a"); err != nil {
				return
			}
		}
	}
}

func halfOpen(t *testing.T, f *fleet) {
	for i := range 1000 {
		conn, err := net.DialTimeout("tcp", f.edges[0].listen, 5*time.Second)
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		if i%2 == 0 {
			_, _ = io.WriteString(conn, "GET /socket/websocket?vsn=2.0.0 HTTP/1.1\r\n")
		}
	}
	pass(t, 2*time.Second)
}

// vanish closes joined sockets without a close frame, in the middle of a frame.
func vanish(t *testing.T, f *fleet) {
	for range 100 {
		w := dial(t, f.edges[0].listen)
		_ = w.Text(`["1","1","` + neighbourTopic + `","phx_join",{}]`)
		_ = w.Raw([]byte{0x81, 0xFE, 0x10})
		if tcp, ok := w.Conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // closes the connection with a reset
		}
		_ = w.Close()
	}
}

func joinFlood(t *testing.T, f *fleet) {
	var joins sync.WaitGroup
	flood := connect(t, f.edges[0], nil)
	var mu sync.Mutex
	counts := map[string]int{}
	for i := range 5000 {
		joins.Add(1)
		err := flood.request(fmt.Sprintf("flood:%d", i), "phx_join", struct{}{}, func(status string, _ json.RawMessage) {
			mu.Lock()
			counts[status]++
			mu.Unlock()
			joins.Done()
		})
		if err != nil {
			if errors.Is(err, net.ErrClosed) || flood.err() != nil {
				break // the edge may close the socket
			}
			t.Fatal(err)
		}
	}
	responded := make(chan struct{})
	go func() { joins.Wait(); close(responded) }()
	select {
	case <-responded:
	case <-flood.gone: // the edge may close a client that reads too slowly
		t.Logf("the socket was closed: %v", flood.err())
	case <-time.After(30 * time.Second):
		t.Error("joins got no reply")
	}
	mu.Lock()
	defer mu.Unlock()
	if counts["ok"] != 100 {
		t.Errorf("%d joins of one socket were accepted, want 100", counts["ok"])
	}
}

// hostileNames sends control characters and terminal codes in values that may appear in
// logs and metrics.
func hostileNames(t *testing.T, f *fleet) {
	evil := "room:\x1b[2J\u202e\n{\"level\":\"ERROR\"}\x00"
	c := connect(t, f.edges[0], nil)
	c.join(t, evil)
	if err := c.push(evil, "e\x1b[31m\r\n", map[string]string{"\x1b": evil}); err != nil {
		t.Error(err)
	}
	request := "GET /\x1b[31m HTTP/1.1\r\nHost: \x1b[2J\r\nUser-Agent: a\x1bb\r\n\r\n"
	conn, err := net.DialTimeout("tcp", f.edges[0].listen, 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, request)
	_ = conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	_, _ = conn.Read(make([]byte, 1024))
	for _, p := range []*process.Process{f.edges[0].Process, f.routers[0].Process, f.presence.Process} {
		if strings.Contains(p.Output.String(), "\x1b") {
			t.Errorf("the log of %s contains control characters", p.ID)
		}
	}
}
