package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func TestAStopDeliversEveryPublishThatItAcknowledges(t *testing.T) {
	s := serve(t, "drain_wait: 1m\nnamespaces: [{topics: a}]\n")
	c, backend := open(t, s.Listen), s.backend()
	joins(t, c, "a")
	var acknowledged atomic.Int64
	var publishers sync.WaitGroup
	overHTTP := func() bool {
		code, _ := request(s.HTTP+"/v1/publish", aPublish)
		return code == http.StatusOK
	}
	overGRPC := func() bool {
		_, err := backend.Publish(t.Context(), &routerv1.PublishRequest{Topic: "a", Event: "e"})
		return err == nil
	}
	for _, publish := range []func() bool{overHTTP, overHTTP, overGRPC, overGRPC} {
		publishers.Go(func() {
			for publish() {
				if acknowledged.Add(1) == 200 {
					s.stop()
				}
			}
		})
	}
	var delivered int64
	for _, _, err := c.Read(); err == nil; _, _, err = c.Read() {
		delivered++
	}
	c.Close()
	publishers.Wait()
	if delivered < 200 || delivered != acknowledged.Load() {
		t.Errorf("%d publishes were acknowledged, and %d delivered", acknowledged.Load(), delivered)
	}
}

func TestAStopSendsTheEventsOfClientsThatHaveLeft(t *testing.T) {
	events := make(chan string, 100)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var batch map[string][]map[string]any
		json.NewDecoder(r.Body).Decode(&batch)
		for _, e := range batch["events"] {
			events <- fmt.Sprint(e["type"], " ", e["topic"])
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	defer app.Close()
	t.Run("until the exit", func(t *testing.T) {
		s := serve(t, "events_grace: 5m\nnamespaces: [{topics: '*'}]\nevents_handler: "+app.URL)
		c := open(t, s.Listen)
		joins(t, c, "stays")
		joins(t, c, "left")
		<-events
		<-events
		c.Text(`["1","2","left","phx_leave",{}]`)
		frameWith(t, c, "phx_close")
		s.stop()
		c.Ending(time.Minute)
	})
	var got []string
	for len(events) > 0 {
		got = append(got, <-events)
	}
	if !slices.Equal(got, []string{"topic.empty left"}) {
		t.Errorf("got %q", got)
	}
}

func TestThePortOfPresenceEndsASilentCaller(t *testing.T) {
	var n network
	if err := n.listen(t.Context(), &plan{Config: Config{Listen: "127.0.0.1:0", PresenceGRPC: "127.0.0.1:0"}}); err != nil {
		t.Fatal(err)
	}
	defer n.close()
	caller, err := net.Dial("tcp", n.presence.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer caller.Close()
	conn, err := n.presence.Accept()
	if err != nil {
		t.Fatal(err)
	}
	conn.SetDeadline(time.Now().Add(time.Minute))
	n.presence.Close()
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the handshake ended with %v", err)
	}
}
