package handlers

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	"github.com/skein-mesh/skein/services/router/internal/handlers/schedule"
)

// limitFindings has the facts that show whether handler_calls suits a backend.
func (b *backend) limitFindings() (all []*adminv1.Finding) {
	s, limits := b.queue.state()
	broken, busy := b.condition()
	switch {
	case broken: // the calls wait because of that
	case s.Saturated || busy:
		all = append(all, saturatedFinding(b, s, limits.Calls))
	case s.Recent.Waited+s.Recent.Refused > 0:
		all = append(all, waitsFinding(b.target, s.Recent, limits.Calls))
	}

	if s.Recent.Loaded.Load > 0 {
		all = append(all, queuesFinding(b.target, s.Recent, limits.Calls))
	}
	if s.Recent.Sheds {
		all = append(all, shedsLoadFinding(b.target, limits.Calls))
	}
	if s.Recent.Drops {
		all = append(all, dropsFinding(b.target))
	}
	return all
}

// raiseLimit is the advice for calls that wait at the router.
const raiseLimit = "If your app had idle workers meanwhile, raise handler_calls from %d. Otherwise add workers " +
	"first, or admit clients with tokens. After a restart or an outage, the queue ends by itself."

func describeWaits(r schedule.Recent) string {
	text := fmt.Sprintf("calls that were refused: %d; that waited for at least %s: %d",
		r.Refused, schedule.LongWait, r.Waited)
	if r.Waited > 0 {
		text += fmt.Sprintf("; the longest wait: %s", r.LongestWait.Round(100*time.Millisecond))
	}
	return text
}

// saturatedFinding describes a handler that works, but has too many calls now.
func saturatedFinding(b *backend, s schedule.State, limit int) *adminv1.Finding {
	waiting := 0
	for _, n := range s.Waiting {
		waiting += n
	}
	text := fmt.Sprintf("handler %s for %s is saturated: handler_calls is %d, %d calls are open, of which %d have "+
		"timed out, and %d wait (%s)",
		b.target, strings.Join(b.health.topics(), ", "), limit, s.Open, s.Late, waiting, describeWaits(s.Recent))

	var busiest []string
	for _, t := range s.Busiest[:min(len(s.Busiest), 3)] {
		kind := "tenant"
		if t.Tenant == "" {
			kind = "user"
		}
		busiest = append(busiest, fmt.Sprintf("%s %s (%.1f/s)", kind, quoted(cmp.Or(t.Tenant, t.User)), t.Rate))
	}
	if len(busiest) > 0 {
		text += "; the most calls come from " + strings.Join(busiest, ", ")
	}

	advice := fmt.Sprintf(raiseLimit, limit)
	if !s.Saturated {
		advice = fmt.Sprintf("Your app refuses the calls itself. If it is full, lower handler_calls from %d, so that "+
			"they wait in Skein.", limit)
	}
	return checks.HandlerSaturated.Finding(checks.Details{
		Subject: b.target, Text: text, Advice: advice,
		Meaning: "The backend works, and gets as many calls as it may, now or within the last 10 s. Pushes go first. " +
			"New clients wait, or receive overloaded and try again.",
	})
}

// waitsFinding describes a queue that has ended.
func waitsFinding(target string, r schedule.Recent, limit int) *adminv1.Finding {
	return checks.HandlerWaits.Finding(checks.Details{
		Subject: target,
		Text:    fmt.Sprintf("handler %s had more calls than handler_calls allows at once (%s)", target, describeWaits(r)),
		Meaning: "This was within the last 10 minutes. Refused plain pushes have failed, and other calls were retried.",
		Advice:  fmt.Sprintf(raiseLimit, limit),
	})
}

// queuesFinding describes a handler whose calls take longer the more of them are open.
func queuesFinding(target string, r schedule.Recent, limit int) *adminv1.Finding {
	return checks.HandlerQueues.Finding(checks.Details{
		Subject: target,
		Text: fmt.Sprintf("calls of handler %s took %s while up to %d were open, but %s with up to %d", target,
			r.Loaded.Mean().Round(time.Millisecond), r.Loaded.Load, r.Calm.Mean().Round(time.Millisecond), r.Calm.Load),
		Meaning: "This was within the last 10 minutes. If the calls have queued inside your app, its pages have waited too.",
		Advice: fmt.Sprintf("If your app serves fewer requests at once than all routers send, lower handler_calls from "+
			"%d to that number, divided by the number of routers. Otherwise its work was slower at that time.", limit),
	})
}

// shedsLoadFinding describes a handler that has rejected a part of a burst, which could have waited at the router.
func shedsLoadFinding(target string, limit int) *adminv1.Finding {
	return checks.HandlerShedsLoad.Finding(checks.Details{
		Subject: target,
		Text:    fmt.Sprintf("handler %s has rejected the pushes of several users while it was busy with others", target),
		Meaning: "This was within the last 10 minutes. Plain pushes have failed, whereas send has tried again.",
		Advice: fmt.Sprintf("If your app accepts only a fixed number of calls at once, lower handler_calls from %d to "+
			"that number, divided by the number of routers. Further calls then wait in Skein. "+
			"If it limits these users on purpose, change nothing.", limit),
	})
}

// dropsFinding describes a handler that has closed the connections of some pushes, and has answered other calls.
func dropsFinding(target string) *adminv1.Finding {
	return checks.HandlerDropsCalls.Finding(checks.Details{
		Subject: target,
		Text: fmt.Sprintf("handler %s has closed connections without answering their pushes, while it served others",
			target),
		Meaning: "This was within the last 10 minutes. Plain pushes have failed, whereas send has tried again. " +
			"A proxy reports the same with status 502.",
		Advice: "Look in your app's log for workers that restart or crash, as with Gunicorn's --max-requests, and let " +
			"them finish their requests first. If none did, check whether its server limits its connections.",
	})
}
