//go:build e2e

package backends

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/skein-mesh/skein/tests/wsclient"
)

// request is a publish, and a pattern for its status and text.
type request struct {
	topic string
	bytes int
	want  string
}

// orderedResults has the topics for which /v1/publish/ordered, the route of the Python package, has another result.
var orderedResults = map[string]string{
	"secret:1": `^PERMISSION_DENIED .*API key .*secret:1.*topics`,
	"news:1":   `^$`, // it ignores the key in a topic without a history
}

// expectErrors lets the drivers make each request at the same time, and counts the wrong results.
func (f *fleet) expectErrors(requests ...request) {
	wrong := map[*driver]int{}
	for _, r := range requests {
		ids := map[*driver]string{}
		for _, d := range f.drivers {
			ids[d] = d.publish(r.topic, r.bytes)
		}
		for _, d := range f.drivers {
			got, want := d.outcome(ids[d]), r.want
			if other, differs := orderedResults[r.topic]; differs && usesPackage(d.name) {
				want = other
			}
			if !regexp.MustCompile(want).MatchString(got) {
				wrong[d]++
				f.t.Errorf("%s, %d bytes to %.20s: got %q, want %s", d.name, r.bytes, r.topic, got, want)
			}
		}
	}
	for _, d := range f.drivers {
		results.add(f.t, d.name, fmt.Sprintf("%d of %d wrong", wrong[d], len(requests)))
	}
}

func badRequests(f *fleet) {
	f.routers[0].Start(f.t)
	f.startDrivers()
	works := request{"order:1", 0, `^$`}
	f.expectErrors(
		works,
		request{"order:" + strings.Repeat("x", 1024), 0, `^INVALID_ARGUMENT .*topic.*1024`},
		request{"secret:1", 0, `^PERMISSION_DENIED .*API key driver .*topics`},
		request{"news:1", 0, `^FAILED_PRECONDITION .*no history`},
		request{"order:1", 2 << 20, `^INVALID_ARGUMENT .*history.bytes`},
		request{"order:1", 17 << 20, `^(INVALID_ARGUMENT|RESOURCE_EXHAUSTED) .*(8388608|16777216|8 MiB)`},
		works,
	)
}

func unknownCA(f *fleet) {
	f.trustAnotherCA()
	f.routers[0].Start(f.t)
	f.startDrivers()
	f.expectErrors(request{"order:1", 0, `^UNAVAILABLE .*(?i:certificate|trust anchor)`})
}

// oversizedPushes sends each handler a push above its limit, and then a small one on the same channel.
func oversizedPushes(f *fleet) {
	f.routers[0].Start(f.t)
	f.startDrivers()
	edge := f.startEdge()
	for i, d := range f.drivers {
		if usesPackage(d.name) {
			continue // the package has no server
		}
		f.awaitPort(f.routers[0], f.handler(i))
		conn, err := wsclient.Open(f.t.Context(), edge)
		if err != nil {
			f.t.Fatal(err)
		}
		conn.SetDeadline(time.Now().Add(patience))
		wrong := 0
		for step, s := range []struct{ event, pad, want string }{
			{"phx_join", "", `"status":"ok"`},
			{"note", strings.Repeat("x", 5<<20), `"reason":"message is too large for the handler"`},
			{"note", "", `"status":"ok"`},
		} {
			ref := fmt.Sprint(step + 1)
			if step > 0 {
				ref += ";key=" + ref
			}
			frame := fmt.Sprintf(`["1",%q,"%s:1",%q,{"pad":%q}]`, ref, d.name, s.event, s.pad)
			if got := reply(conn, ref, frame); !strings.Contains(got, s.want) {
				wrong++
				f.t.Errorf("%s, step %d: got %.300s, want %s", d.name, step, got, s.want)
			}
		}
		conn.Close()
		results.add(f.t, d.name, fmt.Sprintf("%d of 2 wrong", wrong))
	}
}

// reply sends a frame, and returns the reply with its ref, or the text of an error.
func reply(conn *wsclient.Conn, ref, frame string) string {
	err := conn.Text(frame)
	for err == nil {
		var data []byte
		if _, data, err = conn.Read(); strings.HasPrefix(string(data), fmt.Sprintf(`["1",%q,`, ref)) {
			return string(data)
		}
	}
	return err.Error()
}
