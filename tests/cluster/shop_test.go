package cluster

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/wsframe"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// shop is an application whose customers join a public topic, and their order through a handler.
type shop struct {
	handlerv1.UnimplementedChannelHandlerServer

	topics func(customer int) []string
	flaws  sync.Map // by the address of the edge
	down   atomic.Bool
}

func (s *shop) Join(_ context.Context, req *handlerv1.JoinRequest) (*handlerv1.JoinResponse, error) {
	switch text := req.String(); {
	case s.down.Load() || strings.Contains(text, "no-tenant"):
		return nil, errors.New("the query has failed")
	case strings.Contains(text, "stranger"):
		return &handlerv1.JoinResponse{Rejection: &handlerv1.Rejection{Reason: "not your order"}}, nil
	}
	return &handlerv1.JoinResponse{}, nil
}

// customer is one socket with the timeouts and retries of phoenix.js. It imitates the flaw of its edge on the wire.
type customer struct {
	conn    net.Conn
	flaw    flaw
	user    string
	replies map[string]chan bool // to joins, by topic
}

// serve runs a customer until its socket ends.
func (s *shop) serve(ctx context.Context, v *visitors, c *visitor, conn net.Conn, read *bufio.Reader) (moved bool) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	k := &customer{conn: conn, user: "known", replies: map[string]chan bool{}}
	if mistake, found := s.flaws.Load(c.edge); found {
		k.flaw = mistake.(flaw)
	}
	switch {
	case k.flaw == lostUser:
		k.user = "stranger"
	case k.flaw == lostTenant && c.number%3 != 0:
		k.user = "no-tenant"
	case k.flaw == cutSockets:
		defer time.AfterFunc(15*time.Second, func() { conn.Close() }).Stop()
	}

	for _, topic := range s.topics(c.number) {
		reply := make(chan bool, 1)
		k.replies[topic] = reply
		v.running.Go(func() { k.use(ctx, topic, reply, func(joined bool) { v.answer(c, joined) }) })
	}
	v.running.Go(func() { k.beat(ctx) })
	return k.listen(read)
}

func (k *customer) write(op wsframe.Opcode, payload []byte) {
	k.conn.Write(wsframe.AppendClient(nil, op, true, [4]byte{1, 2, 3, 4}, payload))
}

func (k *customer) send(format string, args ...any) {
	k.write(wsframe.Text, fmt.Appendf(nil, format, args...))
}

func (k *customer) beat(ctx context.Context) {
	for pause(ctx, 30*time.Second) {
		if k.flaw == badHeartbeats {
			k.send("unreadable")
		} else {
			k.send(`[null,"beat","phoenix","heartbeat",{}]`)
		}
	}
}

// use joins a topic until that succeeds. To an order, it then pushes every 10 s.
func (k *customer) use(ctx context.Context, topic string, reply <-chan bool, answer func(joined bool)) {
	delays := []time.Duration{time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second}
	for try := 0; ; try++ {
		k.send(`["%d","join",%q,"phx_join",{"user":%q}]`, try, topic, k.user)

		joined := false
		select {
		case <-ctx.Done():
			return
		case <-time.After(10 * time.Second):
			k.send(`["%d","leave",%q,"phx_leave",{}]`, try, topic)
		case joined = <-reply:
			answer(joined)
		}

		for joined && strings.HasPrefix(topic, "order:") && pause(ctx, 10*time.Second) {
			k.send(`["%d","push",%q,"seen",{}]`, try, topic)
		}
		if joined || !pause(ctx, delays[min(try, len(delays)-1)]) {
			return
		}
	}
}

// listen passes the replies to joins on, until the socket ends.
func (k *customer) listen(read *bufio.Reader) (moved bool) {
	for {
		op, payload, err := readFrame(read)
		if err != nil {
			return false
		}
		if op == wsframe.Close {
			k.write(wsframe.Close, payload)
			return len(payload) >= 2 && wsframe.Code(binary.BigEndian.Uint16(payload)) == wsframe.CodeRestart
		}

		var joinRef, ref, topic, event string
		var body struct{ Status string }
		err = json.Unmarshal(payload, &[]any{&joinRef, &ref, &topic, &event, &body})
		if err == nil && ref == "join" && event == "phx_reply" && k.flaw != garbledReplies {
			select {
			case k.replies[topic] <- body.Status == "ok":
			default:
			}
		}
	}
}

func ordinaryTopics(customer int) []string {
	return []string{"room:news", fmt.Sprint("order:", customer)}
}

// skewedTopics has guests, a customer whom the handler rejects, and one with 60 topics.
func skewedTopics(large int) func(int) []string {
	return func(customer int) (topics []string) {
		switch {
		case customer == large:
			for i := range 60 {
				topics = append(topics, fmt.Sprint("room:", i))
			}
		case customer == 2:
			topics = []string{"order:stranger"}
		case customer%3 != 0:
			topics = ordinaryTopics(customer)
		}
		return topics
	}
}

// inShop starts a blue edge with 40 customers, and a green one with a flaw.
func inShop(t *testing.T, topics func(int) []string, mistake flaw, f func(*operator)) {
	t.Helper()
	orders := namespace.Namespace{
		Topics: "order:*", Join: namespace.JoinHandler, Push: namespace.PushRelay, Handler: handlerAddress,
	}
	orders.SetDefaults()

	operate(t, 1, 1, func(o *operator) {
		o.visitors.shop = &shop{topics: topics}
		defer o.network.serveHandler(o.visitors.shop)()
		o.deploy("blue", 40)
		o.flaws["green"] = mistake
		o.visitors.shop.flaws.Store(o.add("green", "").clients, mistake)
		o.wait(11)
		f(o)
	}, orders)
}

// wantCanary runs a canary in a shop. It must fail with a text, or pass if that is empty.
func (o *operator) wantCanary(failure string) {
	o.t.Helper()
	j := o.begin(toGreen+" --canary 20", "green", nil)
	j.calm = false // the judge of exits knows no handlers
	o.finishes(j, failure == "", failure)
}

func shortVisits(o *operator) {
	o.visitors.comeAndGo(500 * time.Millisecond)
	o.wait(5)
}

func TestCanariesOfAShop(t *testing.T) {
	usual := func(*operator) {}
	hidden := func(o *operator) { o.visitors.hide(60) }
	outage := func(o *operator) { o.visitors.shop.down.Store(true) }
	hiccup := func(o *operator) {
		outage(o)
		time.AfterFunc(8*time.Second, func() { o.visitors.shop.down.Store(false) })
	}

	const joins, ends, keeps = "green rejects the joins", "green closes or loses", "does not keep the channels"
	for _, c := range []struct {
		name    string
		mistake flaw
		topics  func(int) []string
		prepare func(*operator)
		failure string // empty for a pass
	}{
		{"garbled replies", garbledReplies, ordinaryTopics, usual, keeps},
		{"a lost user", lostUser, ordinaryTopics, usual, joins},
		{"a lost user among skewed clients", lostUser, skewedTopics(40), usual, joins},
		{"cut sockets", cutSockets, ordinaryTopics, usual, ends},
		{"denied pushes", deniedPushes, ordinaryTopics, usual, "green fails the pushes"},
		{"bad heartbeats", badHeartbeats, ordinaryTopics, usual, ends},
		{"a lost tenant", lostTenant, ordinaryTopics, usual, joins},
		{"little memory", littleMemory, ordinaryTopics, usual, "green rejects about"},
		{"an outage of the handler", flawless, ordinaryTopics, outage, joins},
		{"healthy", flawless, ordinaryTopics, usual, ""},
		{"short visits", flawless, ordinaryTopics, shortVisits, ""},
		{"a large client stays", flawless, skewedTopics(40), usual, ""},
		{"a large client is hidden", flawless, skewedTopics(5), hidden, ""},
		{"a hiccup of the handler", flawless, ordinaryTopics, hiccup, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			inShop(t, c.topics, c.mistake, func(o *operator) {
				c.prepare(o)
				o.wantCanary(c.failure)
			})
		})
	}
}
