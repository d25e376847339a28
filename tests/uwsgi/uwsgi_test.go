//go:build e2e

package uwsgi

import (
	"encoding/json"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// reply is the payload of a phx_reply.
type reply struct {
	Status   string
	Response struct {
		Received, Sent int
		Reason         string
	}
}

func send(conn *wsclient.Conn, event string, n int) error {
	return conn.Text(fmt.Sprintf(`["1","%d","room:1",%q,{"n":%[1]d}]`, n, event))
}

// call sends a message and returns how many pushes the handler has received.
func call(t *testing.T, conn *wsclient.Conn, event string, n int) int {
	if err := send(conn, event, n); err != nil {
		t.Error(err)
	}
	return await(t, conn, n)
}

func await(t *testing.T, conn *wsclient.Conn, n int) int {
	var r reply
	_, frame, err := conn.Read()
	if err != nil || json.Unmarshal(frame, &[]any{4: &r}) != nil || r.Status != "ok" || r.Response.Sent != n {
		t.Errorf("message %d: got %s, %v", n, frame, err)
	}
	return r.Response.Received
}

func join(t *testing.T, address string) *wsclient.Conn {
	conn, err := wsclient.Open(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	call(t, conn, "phx_join", 0)
	return conn
}

func listens(address string) bool {
	conn, err := net.Dial("tcp", address)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

func TestEachPushArrivesOnce(t *testing.T) {
	for _, mode := range []string{"--http", "--http-socket"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			a := process.Addresses(t, 3)
			app := process.New(t, "uwsgi", "uwsgi", "", "--plugins", "http,python3", mode, a[0], "--wsgi-file", "testdata/app.py").AsGroup()
			app.Launch(t)
			process.New(t, "dev", process.Built(t, "skein"), a[1], "dev", "--listen", a[2], "--admin", a[1],
				"--handler-final-slash", "--handler-headers", `["X-Api-Key: a, secret"]`,
				"--namespaces", fmt.Sprintf(`[{topics: "room:*", join: handler, push: handler, timeout: 1m, handler: "http://%s/skein"}]`, a[0])).Start(t)
			process.Eventually(t, time.Minute, "uWSGI listens", func() bool { return listens(a[0]) })

			const clients, pushes = 8, 150
			var all sync.WaitGroup
			for range clients {
				conn := join(t, a[2])
				all.Go(func() {
					pace := time.NewTicker(20 * time.Millisecond) // routers observe a connection for 0.5 s before they reuse any
					defer pace.Stop()
					for n := 1; n <= pushes && !t.Failed(); n++ {
						call(t, conn, "count", n)
						<-pace.C
					}
				})
			}
			all.Wait()
			conn := join(t, a[2])
			if got := call(t, conn, "count", 1); got != clients*pushes+1 {
				t.Errorf("the handler received %d of %d pushes", got, clients*pushes+1)
			}

			app.Kill(t)
			process.Eventually(t, time.Minute, "uWSGI has ended", func() bool { return !listens(a[0]) })
			if err := send(conn, "count", 2); err != nil {
				t.Fatal(err)
			}
			app.Launch(t)
			if got := await(t, conn, 2); got != 1 {
				t.Errorf("the push during the restart was number %d", got)
			}
		})
	}
}
