package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/cmd/skein/internal/output"
	"github.com/skein-mesh/skein/cmd/skein/verify"
)

func TestPrintVerified(t *testing.T) {
	for name, result := range map[string]*verify.Result{
		"ok": {
			OK: true, Summary: "nothing was lost", Seconds: 60, Published: 6000, Acknowledged: 5998,
			Errors: map[string]int{"grpc: Unavailable": 2}, Subscribers: []verify.Subscriber{
				{Client: 1, Edge: "e1:4000", Received: 5999},
				{Client: 2, Edge: "e2:4000", Received: 5900, Reconnects: 1, Missed: 98},
			},
		},
		"resumed": {
			OK: true, Summary: "nothing was lost", Seconds: 60, Published: 6000, Acknowledged: 6000, Resume: true, Reloads: 2, CatchUp: 1.2345,
			Subscribers: []verify.Subscriber{
				{Client: 1, Edge: "e1:4000", Received: 6000, Reconnects: 2},
				{Client: 2, Edge: "e2:4000", Received: 5990, Reconnects: 1, Missed: 10, Reloads: 2, ReloadedTopics: map[string]int{"verify:x:1": 2}},
			},
		},
		"failed": {
			Summary: "3 acknowledged messages were lost", Seconds: 1.5, Published: 1, Acknowledged: 1,
			Subscribers: append(make([]verify.Subscriber, 21), verify.Subscriber{
				Client: 22, Edge: "e1:4000", Lost: 3, Losses: []verify.Loss{
					{Topic: "verify:x:1", Publisher: "grpc", First: 5, Last: 6, Noticed: time.Date(2026, 12, 1, 10, 20, 30, 0, time.UTC)},
					{Topic: "verify:x:2", Publisher: "client 1", First: 9, Last: 9},
				},
			}),
		},
	} {
		var out strings.Builder
		if err := (&output.Printer{Stdout: &out}).Print(result, verified(result)...); err != nil {
			t.Fatal(err)
		}
		compare(t, "verify-"+name+".txt", out.String())
	}
}

func TestVerifyNeedsAFleet(t *testing.T) {
	address := unusedAddress(t)
	for _, c := range []struct {
		args []string
		code int
		want []string
	}{
		{[]string{"--edge", address, "--via=socket"}, 1, []string{"client 6 at " + address, "connection refused", "--edge"}},
		{[]string{"--router", address}, 1, []string{"cannot reach a router at " + address, "--via socket"}},
		{[]string{"--edge=ftp://x", "--rate=0", "--via=post", "--join-params=1"}, 2, []string{"4 problems", "wss://", "rate: must be positive", "use socket or grpc", "not a JSON object"}},
	} {
		got := skein(t, nil, "", append([]string{"verify"}, c.args...)...)
		for _, want := range c.want {
			if got.code != c.code || got.stdout != "" || !strings.Contains(got.stderr, want) {
				t.Errorf("%q: exit %d, want %d with %q, got\n%s%s", c.args, got.code, c.code, want, got.stderr, got.stdout)
			}
		}
	}
}
