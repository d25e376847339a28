package entrance

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// A stranded edge lists the routers of this group, but serves another group that it has met earlier. Only its probes
// reach this group, so operators would not find the edge here without these reports.

const (
	// strandedReminder is the time between two lines in the log.
	strandedReminder = time.Minute
	// strandedNames is the number of edges that a text names.
	strandedNames = 10

	strandedAdvice = "First check the option routers of these edges, and its DNS records. If they lead to the wrong " +
		"group, correct them. Only if they are right, restart these edges, which moves them to the listed group."
)

// strandedLog keeps saying that edges are stranded. The zero value is ready.
type strandedLog struct {
	last time.Time // when it last said so; zero while no edge is stranded
}

func (l *strandedLog) update(ctx context.Context, log *slog.Logger, now time.Time, v *ownership.Verdict) {
	switch {
	case len(v.Stranded) > 0 && now.Sub(l.last) >= strandedReminder:
		l.last = now
		log.WarnContext(ctx, "edges list this router, but serve a separate group of routers",
			"problem", describeStranded(v), "fix", strandedAdvice)
	case len(v.Stranded) == 0 && !l.last.IsZero():
		l.last = time.Time{}
		log.InfoContext(ctx, "no edge that lists only this group serves another one any more")
	}
}

func describeStranded(v *ownership.Verdict) string {
	edges := fmt.Sprint(v.Stranded)
	if more := len(v.Stranded) - strandedNames; more > 0 {
		edges = fmt.Sprintf("%v and %d more", v.Stranded[:strandedNames], more)
	}
	return fmt.Sprintf("the edges %s serve the separate routers %v, although their option routers leads only to %v; "+
		"check which group is right", edges, v.Other, v.Own)
}

// strandedFinding describes the stranded edges for skein doctor, or returns nil.
func strandedFinding(v *ownership.Verdict) *adminv1.Finding {
	if len(v.Stranded) == 0 {
		return nil
	}
	return checks.FleetSplit.Finding(checks.Details{
		Subject: "edges of " + strings.Join(v.Other, ", "),
		Text:    describeStranded(v), Advice: strandedAdvice,
		Meaning: "Their clients miss the messages of this fleet, and receive those of the other group.",
	})
}
