package monitor

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/bubble"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/telemetry/logtest"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// withHistory returns as much of a router as its reports of an absence need.
func withHistory(t *testing.T, history namespace.History) (*Monitor, *logtest.Buffer) {
	t.Helper()
	rooms := namespace.Namespace{Topics: "room:*", History: history}
	rooms.SetDefaults()
	topics, err := namespace.NewSet([]namespace.Namespace{rooms})
	if err != nil {
		t.Fatal(err)
	}
	log := &logtest.Buffer{}
	return &Monitor{
		Status: &ownership.Status{}, Topics: func() *namespace.Set { return topics },
		Log: slog.New(slog.NewTextHandler(log, nil)),
	}, log
}

var someHistory = namespace.History{Size: 10, TTL: time.Hour, Bytes: 1 << 20}

func TestOperatorsLearnOfAnAbsenceAndOfEachRefetch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m, log := withHistory(t, someHistory)
		go func() { _ = m.LogAbsences(t.Context()) }()
		began, absent := time.Now(), []string{"y", "x"}
		time.Sleep(absenceInterval / 2) // virtual time
		for _, step := range []struct {
			notice       ownership.Notice
			log, finding string
		}{
			{
				ownership.Notice{Routers: absent, Since: began, Next: began.Add(30 * time.Second)},
				`will refetch" routers="[y x]" next_refetch="in 29s"`,
				"router x, y has been absent for 3s, so clients that resume refetch their state; next in 28s",
			},
			{
				ownership.Notice{Routers: absent, Ends: 1, Cause: absent},
				`in memory lack" routers="[y x]" next_refetch="when the router returns or is replaced"`, "",
			},
			{ownership.Notice{Ends: 1}, `returned or were replaced" routers="[y x]"`, ""},
			{ownership.Notice{Ends: 2, Cause: absent[1:]}, `in memory lack" routers=[x] next_refetch=none`, ""},
		} {
			before := len(log.String())
			m.Status.Set(step.notice, false)
			time.Sleep(2 * absenceInterval) // virtual time
			if got := log.String()[before:]; strings.Count(got, "\n") != 1 || !strings.Contains(got, step.log) {
				t.Errorf("got the log %q, want one line with %q", got, step.log)
			}
			var got string
			for _, f := range m.AbsenceFindings() {
				got += f.GetText()
			}
			if got != step.finding {
				t.Errorf("got the finding %q, want %q", got, step.finding)
			}
		}
	})
}

func TestAbsenceMattersOnlyToHistoriesInMemory(t *testing.T) {
	without, _ := withHistory(t, namespace.History{})
	stored, _ := withHistory(t, someHistory)
	stored.Stored = true
	for _, m := range []*Monitor{without, stored} {
		m.Status.Set(ownership.Notice{Routers: []string{"x"}, Next: time.Now()}, false)
		if got := m.AbsenceFindings(); got != nil {
			t.Errorf("got %v, want no finding", got)
		}
	}
}
