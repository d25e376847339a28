// Package traffic runs skein verify during a test, to detect lost messages.
package traffic

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/skein-mesh/skein/cmd/skein/verify"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/tests/process"
)

// Traffic is a run of skein verify.
type Traffic struct{ verify *process.Process }

// Start starts skein verify with additional flags, and returns when all clients have
// joined.
func Start(t *testing.T, flags ...string) *Traffic {
	t.Helper()
	args := slices.Concat([]string{"verify", "-o", "json", "--duration", "2h"}, flags)
	p := process.New(t, "verify", process.Built(t, "skein"), "", args...)
	p.Launch(t)
	process.Eventually(t, time.Minute, "all clients have joined", func() bool {
		p.Alive(t)
		return strings.Contains(p.Output.String(), "All clients have joined")
	})
	return &Traffic{p}
}

// Finish stops publishing and returns the result. It logs lost messages. The test fails
// if the result is not meaningful, because less than half of the messages were
// acknowledged, or a client received none.
func (tr *Traffic) Finish(t *testing.T) *verify.Result {
	t.Helper()
	code := tr.verify.Signal(t, syscall.SIGINT)
	output := tr.verify.Output.String()
	r := &verify.Result{}
	if err := json.Unmarshal([]byte(output[max(0, strings.Index(output, "\n{\n")):]), r); err != nil || r.OK != (code == 0) {
		t.Fatalf("skein verify exited with status %d (%v):\n%s", code, err, output)
	}
	used := tr.verify.Cmd.ProcessState
	t.Logf("%d messages in %.0f s, %d acknowledged %v; %d lost, %d duplicated, %d reordered; %d reconnects, %d missed while reconnecting; %s of CPU time",
		r.Published, r.Seconds, r.Acknowledged, r.Errors, r.Lost, r.Duplicated, r.Reordered, r.Reconnects, r.Missed,
		(used.UserTime() + used.SystemTime()).Round(time.Millisecond))
	if r.Acknowledged == 0 || r.Acknowledged < r.Published/2 {
		t.Errorf("only %d of %d messages were acknowledged", r.Acknowledged, r.Published)
	}
	closed := map[string]int{}
	for _, s := range r.Subscribers {
		if s.Received == 0 {
			t.Errorf("client %d at %s received no message", s.Client, s.Edge)
		}
		for reason, n := range s.Closed {
			closed[reason] += n
		}
		for _, l := range s.Losses {
			t.Logf("client %d lost messages %d to %d of %s on %s, noticed at %s",
				s.Client, l.First, l.Last, l.Publisher, l.Topic, l.Noticed.Format("15:04:05.000"))
		}
	}
	for reason, n := range closed {
		t.Logf("%d times %s", n, reason)
	}
	return r
}

// Topics returns the topics with a prefix that a router owns and that have subscribers.
func Topics(t *testing.T, router, prefix string) []string {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+router, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close() //nolint:errcheck // the call has ended
	resp, err := adminv1.NewAdminServiceClient(conn).ListTopics(t.Context(), &adminv1.ListTopicsRequest{Prefix: prefix, PageSize: 1000})
	if err != nil {
		t.Fatalf("list the topics of %s: %v", router, err)
	}
	return resp.GetTopics()
}

// Reloaded checks that each client had to reload exactly these topics, once.
func Reloaded(t *testing.T, r *verify.Result, topics []string) {
	t.Helper()
	want := map[string]int{}
	for _, topic := range topics {
		want[topic] = 1
	}
	for _, s := range r.Subscribers {
		if !maps.Equal(s.ReloadedTopics, want) {
			t.Errorf("client %d had to reload %v, want %v", s.Client, s.ReloadedTopics, want)
		}
	}
}

// MissedNothing checks that each client received every message without a reload. Reloads are
// correct if a busy machine suspended one of the routers so long that it deleted its histories.
func MissedNothing(t *testing.T, r *verify.Result, routers ...*process.Process) {
	t.Helper()
	if !r.OK || !Suspended(routers) && (r.Missed > 0 || r.Reloads > 0) {
		t.Errorf("%s; %d missed, %d reloads", r.Summary, r.Missed, r.Reloads)
	}
}

var failedRouter = regexp.MustCompile(`EventMemberFailed: (router\S+ )`)

// Suspended reports whether a router got no CPU time for so long that it deleted its histories, or
// that gossip took it for crashed before the same process returned.
func Suspended(routers []*process.Process) bool {
	return slices.ContainsFunc(routers, func(p *process.Process) bool {
		log := p.Output.String()
		for _, at := range failedRouter.FindAllStringSubmatchIndex(log, -1) {
			if strings.Contains(log[at[1]:], "EventMemberJoin: "+log[at[2]:at[3]]) {
				return true
			}
		}
		return strings.Contains(log, "router was paused or replaced for a while")
	})
}
