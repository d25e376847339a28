package monitor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/wait"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// absenceInterval is the time between two checks for absent routers.
const absenceInterval = time.Second

// absenceAdvice ends the refetches that an absent router causes.
const absenceAdvice = "Bring its machine back, or power it off and then start one more router; " +
	"clients then refetch for the last time. With history-store in Redis, they need not refetch at all."

// absence returns the routers because of which clients refetch. Only histories in memory are affected.
func (m *Monitor) absence() ownership.Notice {
	if m.Stored || m.Topics().HistoryLimits() == nil {
		return ownership.Notice{}
	}
	return m.Status.Absence()
}

// nextRefetch says when clients refetch next.
func nextRefetch(n ownership.Notice, now time.Time) string {
	switch {
	case len(n.Routers) == 0:
		return "none"
	case n.Next.IsZero():
		return "when the router returns or is replaced"
	}
	return "in " + max(n.Next.Sub(now), 0).Round(time.Second).String()
}

// LogAbsences logs which routers are absent, and each refetch that they cause, until ctx ends.
func (m *Monitor) LogAbsences(ctx context.Context) error {
	log := m.Log
	var logged ownership.Notice
	for wait.Sleep(ctx, absenceInterval) {
		n := m.absence()
		next := nextRefetch(n, time.Now())
		if n.Ends > logged.Ends {
			log.WarnContext(ctx, "clients refetch their state, because an absent router may have accepted messages "+
				"that the histories in memory lack", "routers", n.Cause, "next_refetch", next)
		}

		switch {
		case slices.Equal(n.Routers, logged.Routers):
		case len(n.Routers) > 0:
			log.WarnContext(ctx, "router is absent and may still accept messages, so clients that resume will refetch",
				"routers", n.Routers, "next_refetch", next, "fix", absenceAdvice)
		default:
			log.InfoContext(ctx, "absent routers have returned or were replaced", "routers", logged.Routers)
		}
		logged = n
	}
	return nil
}

// AbsenceFindings describes the same for skein doctor, for as long as refetches are scheduled. A fleet that has
// become smaller for good is healthy after that.
func (m *Monitor) AbsenceFindings() []*adminv1.Finding {
	n, now := m.absence(), time.Now()
	if n.Next.IsZero() {
		return nil
	}

	routers := strings.Join(slices.Sorted(slices.Values(n.Routers)), ", ")
	return checks.RouterAbsent.Findings(checks.Details{
		Subject: routers,
		Text: fmt.Sprintf("router %s has been absent for %s, so clients that resume refetch their state; next %s",
			routers, now.Sub(n.Since).Round(time.Second), nextRefetch(n, now)),
		Meaning: "It vanished together with an edge, so it may still accept messages that the histories in memory " +
			"lack. Clients get recovered: false after 30 s, 2 minutes and 8 minutes. The histories keep their messages.",
		Advice: absenceAdvice,
	})
}
