package cluster

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

// visitors are browsers that only hold a socket and a channel, so that a test can afford a thousand of them.
type visitors struct {
	balancer *balancer
	running  sync.WaitGroup
	others   []context.CancelFunc // of the strays, and of the goroutines that replace clients
	testers  []context.CancelFunc
	shop     *shop // if set, the ordinary clients are its customers

	mu       sync.Mutex // guards the fields below, and those of the clients
	clients  []*visitor // the ordinary ones, the oldest first
	arrived  int        // of these, since the start
	strays   int
	slowness time.Duration // after a move, clients wait for up to this time
	delays   int
	moves    []move
	talk     time.Duration        // between two large messages of each client; 0 for none
	sockets  []move               // that edges have accepted, with the edge in to
	drops    []move               // the sockets that edges have closed because of a limit, with the edge in to
	arrivals map[string]time.Time // of the latest join, by the address of the edge
}

// visitor is an ordinary client.
type visitor struct {
	leave  context.CancelFunc
	number int
	hidden bool // it does not return after its socket has closed

	misbehaves bool // it is no ordinary client, and no record has it

	edge     string    // of its socket or its latest attempt
	opened   time.Time // zero without a socket
	joined   bool
	rejected time.Time // since when edges reject it; zero if they do not
}

// move is a socket that an edge has closed on purpose. It has the addresses of the old edge and the next one.
type move struct {
	from, to string
	at       time.Time
}

const (
	visitorHost = "10.9.0.1"
	appOrigin   = "https://app.example"
)

// arrive starts ordinary clients, which connect through the load balancer.
func (v *visitors) arrive(n int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for range n {
		ctx, cancel := context.WithCancel(context.Background())
		v.arrived++
		c := &visitor{leave: cancel, number: v.arrived}
		v.clients = append(v.clients, c)
		v.running.Go(func() { v.roam(ctx, c, appOrigin) })
	}
}

// depart ends the oldest ordinary clients.
func (v *visitors) depart(n int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	n = min(n, len(v.clients))
	for _, c := range v.clients[:n] {
		c.leave()
	}
	v.clients = v.clients[n:]
}

// hide lets a share of the ordinary clients, in percent, stay away after their next disconnect.
func (v *visitors) hide(percent int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for i, c := range v.clients {
		c.hidden = i%5*20 >= 100-percent
	}
}

// stray starts foreign pages, which every edge rejects.
func (v *visitors) stray(n int) {
	ctx, cancel := context.WithCancel(context.Background())
	v.others = append(v.others, cancel)
	v.change(func() { v.strays += n })
	for range n {
		v.running.Go(func() { v.roam(ctx, &visitor{}, "https://foreign.example") })
	}
}

// misbehave starts clients that send a message above every limit soon after each reconnect.
func (v *visitors) misbehave(n int) {
	ctx, cancel := context.WithCancel(context.Background())
	v.others = append(v.others, cancel)
	for range n {
		v.running.Go(func() { v.roam(ctx, &visitor{misbehaves: true}, appOrigin) })
	}
}

// comeAndGo replaces the oldest client by a new one at an interval.
func (v *visitors) comeAndGo(interval time.Duration) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	v.others = append(v.others, func() {
		cancel()
		<-ended
	})

	go func() {
		defer close(ended)
		for pause(ctx, interval) {
			v.depart(1)
			v.arrive(1)
		}
	}()
}

// test connects clients directly to an edge. They do not return.
func (v *visitors) test(edge string, n int) {
	for range n {
		ctx, cancel := context.WithCancel(context.Background())
		v.testers = append(v.testers, cancel)
		v.running.Go(func() {
			conn, err := v.balancer.fleet.network.dial(ctx, visitorHost, edge)
			if err != nil {
				return
			}
			if _, moved := v.hold(ctx, conn, &visitor{edge: edge}, appOrigin); moved {
				v.change(func() { v.moves = append(v.moves, move{from: edge, at: time.Now()}) })
			}
		})
	}
}

func (v *visitors) endTests() {
	for _, cancel := range v.testers {
		cancel()
	}
	v.testers = nil
}

// calm ends the strays, and the coming and going.
func (v *visitors) calm() {
	for _, cancel := range v.others {
		cancel()
	}
	v.others = nil
}

func (v *visitors) end() {
	v.calm()
	v.depart(len(v.now()))
	v.endTests()
	v.running.Wait()
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// roam keeps a client connected, with the delays of phoenix.js.
func (v *visitors) roam(ctx context.Context, c *visitor, origin string) {
	delays := []int{10, 50, 100, 150, 200, 250, 500, 1000, 2000, 5000}
	movedFrom := ""
	for tries := 0; ; tries++ {
		if conn, edge, err := v.balancer.dial(ctx, visitorHost); err == nil {
			v.change(func() {
				c.edge = edge
				if movedFrom != "" {
					v.moves = append(v.moves, move{movedFrom, edge, time.Now()})
				}
			})

			opened, moved := v.hold(ctx, conn, c, origin)
			movedFrom = ""
			if moved {
				movedFrom = edge
			}
			if opened {
				tries = 0
			}
			if moved {
				pause(ctx, v.delay())
			}
		}

		returns := pause(ctx, time.Duration(delays[min(tries, len(delays)-1)])*time.Millisecond)
		v.change(func() { returns = returns && !c.hidden })
		if !returns {
			return
		}
	}
}

func (v *visitors) delay() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.delays++
	return v.slowness * time.Duration(v.delays%8+1) / 8
}

func (v *visitors) change(f func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f()
}

// takeMoves returns the moves since the last call.
func (v *visitors) takeMoves() []move {
	v.mu.Lock()
	defer v.mu.Unlock()
	moves := v.moves
	v.moves = nil
	return moves
}

// now returns a copy of the ordinary clients.
func (v *visitors) now() (all []visitor) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, c := range v.clients {
		all = append(all, *c)
	}
	return all
}

// absent returns the number of ordinary clients that want a channel, and have none.
func (v *visitors) absent() int {
	return len(slices.DeleteFunc(v.now(), func(c visitor) bool { return c.joined || c.hidden }))
}

// answer notes whether an edge has let a client join.
func (v *visitors) answer(c *visitor, accepted bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	c.joined = accepted
	if accepted {
		c.rejected = time.Time{}
		v.arrivals[c.edge] = time.Now()
	} else if c.rejected.IsZero() {
		c.rejected = time.Now()
	}
}

// hold opens a WebSocket, joins a topic, and keeps both alive until either side closes the socket.
func (v *visitors) hold(ctx context.Context, conn net.Conn, c *visitor, origin string) (opened, moved bool) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	io.WriteString(conn, strings.Replace(handshake, "Host:", "Origin: "+origin+"\r\nHost:", 1))
	read := bufio.NewReader(conn)
	response, err := http.ReadResponse(read, nil)
	if err == nil && response.StatusCode == http.StatusForbidden {
		v.answer(c, false)
	}
	if err != nil || response.StatusCode != http.StatusSwitchingProtocols {
		return false, false
	}
	if c.misbehaves {
		if pause(ctx, 200*time.Millisecond) {
			conn.Write([]byte{0x81, 0xff, 0, 0, 0, 0, 1, 0, 0, 0, 1, 2, 3, 4}) // announces a frame of 16 MiB
			readFrame(read)
		}
		return true, false
	}

	var talk time.Duration
	v.change(func() {
		c.opened, talk = time.Now(), v.talk
		v.sockets = append(v.sockets, move{to: c.edge, at: c.opened})
	})
	defer v.change(func() { c.opened, c.joined = time.Time{}, false })

	write := func(op wsframe.Opcode, payload []byte) {
		conn.Write(wsframe.AppendClient(nil, op, true, [4]byte{1, 2, 3, 4}, payload))
	}
	if v.shop != nil {
		return true, v.shop.serve(ctx, v, c, conn, read)
	}

	send := func(text string) func() { return func() { write(wsframe.Text, []byte(text)) } }
	join := time.AfterFunc(0, send(`["1","1","room:1","phx_join",{}]`))
	defer join.Stop()

	// A heartbeat carries the large message, because a push would reach all other visitors.
	if talk > 0 {
		talking, stop := context.WithCancel(ctx)
		defer stop()
		v.running.Go(func() {
			for pause(talking, talk) {
				send(`[null,"3","phoenix","heartbeat",{"text":"` + strings.Repeat("x", 2000) + `"}]`)()
			}
		})
	}

	for delays := []int{1, 2, 5, 10}; ; {
		heartbeat := time.AfterFunc(30*time.Second, send(`[null,"2","phoenix","heartbeat",{}]`))
		op, payload, err := readFrame(read)
		heartbeat.Stop()

		switch {
		case err != nil:
			return true, false
		case op == wsframe.Close:
			write(wsframe.Close, payload)
			code := wsframe.Code(binary.BigEndian.Uint16(append(payload, 0, 0)))
			if code == wsframe.CodeTooBig || code == wsframe.CodeProtocol {
				v.change(func() { v.drops = append(v.drops, move{to: c.edge, at: time.Now()}) })
			}
			return true, code == wsframe.CodeRestart
		case !bytes.Contains(payload, []byte(`,"1","room:1"`)): // "unmatched topic" has no join_ref
		case bytes.Contains(payload, []byte(`"status":"ok"`)):
			v.answer(c, true)
		default:
			v.answer(c, false)
			join.Reset(time.Duration(delays[0]) * time.Second)
			delays = delays[min(1, len(delays)-1):]
		}
	}
}
