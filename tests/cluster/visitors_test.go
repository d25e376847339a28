package cluster

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"time"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

// visitors are clients that only hold a socket, so that a test can afford a thousand of them.
type visitors struct {
	balancer *balancer
	running  sync.WaitGroup
	leave    []context.CancelFunc // of each ordinary client, the oldest first
	testers  []context.CancelFunc

	mu        sync.Mutex // guards the fields below
	connected int        // ordinary clients
	moves     []move
}

// move is a socket that an edge has closed on purpose. It has the addresses of the old edge and the next one.
type move struct{ from, to string }

const visitorHost = "10.9.0.1"

// arrive starts ordinary clients, which connect through the load balancer and always return.
func (v *visitors) arrive(n int) {
	for range n {
		ctx, cancel := context.WithCancel(context.Background())
		v.leave = append(v.leave, cancel)
		v.running.Go(func() { v.roam(ctx) })
	}
}

// depart ends the oldest ordinary clients.
func (v *visitors) depart(n int) {
	for _, cancel := range v.leave[:n] {
		cancel()
	}
	v.leave = v.leave[n:]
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
			if _, moved := holdSocket(ctx, conn, func() {}); moved {
				v.record(move{from: edge})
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

func (v *visitors) end() {
	v.depart(len(v.leave))
	v.endTests()
	v.running.Wait()
}

func (v *visitors) roam(ctx context.Context) {
	movedFrom := ""
	for ctx.Err() == nil {
		pause := 2 * time.Second
		if conn, edge, err := v.balancer.dial(ctx, visitorHost); err == nil {
			opened, moved := holdSocket(ctx, conn, func() {
				v.count(1)
				if movedFrom != "" {
					v.record(move{movedFrom, edge})
				}
			})

			movedFrom = ""
			if moved {
				movedFrom = edge
			}
			if opened {
				v.count(-1)
				pause = 10 * time.Millisecond
			}
		}

		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

func (v *visitors) count(n int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.connected += n
}

func (v *visitors) record(m move) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.moves = append(v.moves, m)
}

// takeMoves returns the moves since the last call.
func (v *visitors) takeMoves() []move {
	v.mu.Lock()
	defer v.mu.Unlock()
	moves := v.moves
	v.moves = nil
	return moves
}

// absent returns the number of ordinary clients without a socket.
func (v *visitors) absent() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.leave) - v.connected
}

// holdSocket opens a WebSocket, and keeps it alive until either side closes it.
func holdSocket(ctx context.Context, conn net.Conn, onOpen func()) (opened, moved bool) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	read, err := upgrade(conn)
	if err != nil {
		return false, false
	}
	onOpen()

	write := func(op wsframe.Opcode, payload []byte) {
		conn.Write(wsframe.AppendClient(nil, op, true, [4]byte{1, 2, 3, 4}, payload))
	}
	for {
		heartbeat := time.AfterFunc(30*time.Second, func() {
			write(wsframe.Text, []byte(`[null,"1","phoenix","heartbeat",{}]`))
		})
		op, payload, err := readFrame(read)
		heartbeat.Stop()
		if err != nil {
			return true, false
		}
		if op == wsframe.Close {
			write(wsframe.Close, payload)
			return true, len(payload) >= 2 && wsframe.Code(binary.BigEndian.Uint16(payload)) == wsframe.CodeRestart
		}
	}
}
