package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

func (a *smallApp) Push(context.Context, *handlerv1.PushRequest) (*handlerv1.PushResponse, error) {
	a.work()
	return &handlerv1.PushResponse{}, nil
}

// The burst exceeds what the edge passes on at once, and what the application can serve within a timeout.
func TestABurstOfPushesWaitsInSkein(t *testing.T) {
	const clients, channels = 120, 20
	rules := namespace.Namespace{Topics: "desk:*", Join: namespace.JoinOpen, Push: namespace.PushHandler, Handler: handlerAddress}
	rules.HandlerCalls = 12
	rules.SetDefaults()
	run(t, size{edges: 1, routers: 1, more: []namespace.Namespace{rules}}, func(c *fleet) {
		app := &smallApp{workers: make(chan struct{}, 12)}
		app.each.Store(int64(100 * time.Millisecond))
		defer c.network.serveHandler(app)()
		var topics []string
		for i := range channels {
			topics = append(topics, fmt.Sprint("desk:", i))
		}
		for range clients {
			c.member(c.edges[0], topics...)
		}
		time.Sleep(5 * time.Second) // virtual time: the router connects to the handler
		for _, sender := range c.clients {
			for _, topic := range topics {
				sender.send(topic, "save", "{}")
			}
		}
		for range 8 {
			time.Sleep(time.Second) // virtual time
			page := time.Now()
			app.work()
			if took := time.Since(page); took > 250*time.Millisecond {
				t.Errorf("a page took %s", took)
			}
		}
	})
}
