//go:build e2e

package chaos

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/rpc"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

var overload = flag.Duration("overload", 0, "length of each phase of TestOverload, such as 10s; 0 skips it")

const (
	audience  = 1000 // sockets in the busy topic
	loadBatch = 50   // messages of one request
	mark      = "#"  // occurs once in each message, and never in the header of a frame
)

var marked = `{"text":"` + mark + strings.Repeat("x", 116) + `"}`

// TestOverload is a benchmark. It measures the maximum rate of one edge, and then offers five times
// as much in each way of publishing.
func TestOverload(t *testing.T) {
	if *overload == 0 {
		t.Skip("needs -overload")
	}
	f := plan{routerFlags: []string{"--http", ":5002"}}.start(t)
	var busy, quiet, accepted, sent atomic.Int64
	for range audience {
		counting(t, f.edges[0], "busy", mark, &busy)
	}
	var speakers []func()
	for i := range 8 { // some have the same owner as the busy topic
		conn := counting(t, f.edges[0], fmt.Sprint("quiet:", i), mark, &quiet)
		speakers = append(speakers, func() { conn.Text(fmt.Sprintf(`["1","2","quiet:%d","m",%s]`, i, marked)) })
	}
	ways := f.publishers(t, &accepted)
	for began := time.Now(); time.Since(began) < *overload; pass(t, time.Millisecond) {
		for accepted.Load()-busy.Load()/audience < 10*loadBatch {
			ways["gRPC"]()
		}
	}
	maximum := busy.Load() / audience
	t.Logf("maximum: %.0f messages per second to %d sockets", float64(maximum)/overload.Seconds(), audience)
	for name, publish := range ways {
		var calls sync.WaitGroup
		began, before, earlier, batches := time.Now(), busy.Load(), accepted.Load(), 5*maximum/loadBatch
		for i := range batches {
			calls.Go(publish)
			speakers[sent.Add(1)%8]()
			pass(t, time.Until(began.Add(*overload*time.Duration(i+1)/time.Duration(batches))))
		}
		ended := time.Now()
		share := float64(busy.Load()-before) / audience / float64(maximum) * overload.Seconds() / ended.Sub(began).Seconds()
		calls.Wait()
		t.Logf("%s: %.0f %% of the maximum, %d of %d messages accepted", name, 100*share, accepted.Load()-earlier, batches*loadBatch)
		process.Eventually(t, 10*time.Second, "all accepted and all quiet messages arrive", func() bool {
			return busy.Load() == audience*accepted.Load() && quiet.Load() == sent.Load()
		})
		t.Logf("%s: nothing is missing after %s", name, time.Since(ended).Round(time.Millisecond))
	}
}

// publishers returns functions that publish one batch.
func (f *fleet) publishers(t *testing.T, accepted *atomic.Int64) map[string]func() {
	t.Helper()
	conn, err := rpc.Dial(f.routers[0].address + ":5000")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	m := &routerv1.PublishRequest{Topic: "busy", Event: "m", Payload: &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: marked}}}
	body := `{"messages":[` + strings.Repeat(`,{"topic":"busy","event":"m","payload":`+marked+`}`, loadBatch)[1:] + `]}`
	var sockets []*wsclient.Conn
	for range 20 {
		sockets = append(sockets, counting(t, f.edges[1], "busy", "k", accepted)) // the k of the status ok
	}
	var turn atomic.Int64
	return map[string]func(){
		"clients": func() {
			sockets[turn.Add(1)%20].Raw(bytes.Repeat(wsclient.Frame(wsclient.Fin|wsclient.Text, []byte(`["1","2","busy","m",`+marked+`]`)), loadBatch))
		},
		"gRPC": func() {
			response, err := routerv1.NewRouterServiceClient(conn).PublishBatch(t.Context(), &routerv1.PublishBatchRequest{Messages: slices.Repeat([]*routerv1.PublishRequest{m}, loadBatch)})
			if err != nil {
				t.Error(err)
			}
			accepted.Add(int64(len(slices.DeleteFunc(response.GetResults(), func(r *routerv1.PublishResult) bool { return r.GetError() != nil }))))
		},
		"HTTP": func() {
			response, err := http.Post("http://"+f.routers[0].address+":5002/v1/publish/batch", "application/json", strings.NewReader(body))
			if err != nil {
				t.Error(err)
				return
			}
			defer response.Body.Close()
			results, _ := io.ReadAll(response.Body)
			accepted.Add(int64(bytes.Count(results, []byte(`"router-`)))) // the owner
		},
	}
}

// counting returns a client of a topic that counts one character. Parsing would make it slower than the edge.
func counting(t *testing.T, edge *member, topic, character string, count *atomic.Int64) *wsclient.Conn {
	t.Helper()
	conn, err := wsclient.Open(t.Context(), edge.address+":4000")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.Text(fmt.Sprintf(`["1","1",%q,"phx_join",{}]`, topic))
	if _, reply, err := conn.Read(); !bytes.Contains(reply, []byte(`"ok"`)) {
		t.Fatalf("join: %s, %v", reply, err)
	}
	go func() {
		for buffer := make([]byte, 32<<10); ; {
			n, err := conn.Conn.Read(buffer)
			if count.Add(int64(bytes.Count(buffer[:n], []byte(character)))); err != nil {
				return
			}
		}
	}()
	return conn
}
