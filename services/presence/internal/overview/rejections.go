package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/choice"
	"github.com/skein-mesh/skein/internal/doctor"
)

// minRejections is more than one phoenix.js client causes in a minute.
const minRejections = 20

// tooBig is the reason for which an edge closes a socket when it rejects a message for its size.
const tooBig = "too_big"

// rejections remembers the rejected sockets, joins and oversized messages of the last minute.
type rejections []rejection

type rejection struct {
	at    time.Time
	what  string // such as "joins (token expired)"
	count uint64
	group string // of the edge
}

func (all *rejections) add(at time.Time, group, kind, reason string, count float64) {
	if count > 0 {
		*all = append(*all, rejection{at, rejectionName(kind, reason), uint64(count), group})
	}
}

func rejectionName(kind, reason string) string {
	return kind + " (" + strings.ReplaceAll(reason, "_", " ") + ")"
}

// findings reports a problem if the rejections are many compared with the connected clients.
// A rejected client tries again about ten times in a minute.
func (all *rejections) findings(now time.Time, edges []doctor.Edge) []doctor.Finding {
	*all = slices.DeleteFunc(*all, func(r rejection) bool { return now.Sub(r.at) >= time.Minute })

	var total, clients uint64
	counts := map[string]uint64{}
	for _, r := range *all {
		total += r.count
		counts[r.what] += r.count
	}
	for _, e := range edges {
		clients += e.Report.GetConnections()
	}
	if total < max(minRejections, clients/2) {
		return nil
	}

	parts := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
	parts = parts[:min(len(parts), 3)]
	for i, what := range parts {
		parts[i] = number(counts[what]) + " " + what
	}

	advice := "The output of skein doctor ends with an example of each reason. " +
		"Check the latest change of token keys, origins, namespaces or your handler."
	if counts[rejectionName("messages", tooBig)] > 0 {
		advice = "A message above max_frame_size or max_fragmented_message_size closes its socket. " +
			"Raise that limit, or send smaller messages. " + advice
	}

	advice = "If this began with a rollout that is still in effect, run skein rollout abort. " + advice

	return []doctor.Finding{doctor.FindingOf(checks.ClientsRejected.Finding(checks.Details{
		Subject: "fleet", Text: "edges reject many clients: " + strings.Join(parts, ", "),
		Meaning: fmt.Sprintf("Skein rejected %s attempts in the last minute, while %s connected.",
			number(total), counted(clients, "client is", "clients are")),
		Advice: advice,
	}))}
}

// areManyOutside reports whether the rejections would be a problem without those of one group of edges.
func (all *rejections) areManyOutside(group string, now time.Time, edges []doctor.Edge) bool {
	others := slices.DeleteFunc(slices.Clone(*all), func(r rejection) bool { return choice.Includes(group, r.group) })
	return len(others.findings(now, edges)) > 0
}

// socketGroup returns the group of a reason for which an edge rejected a socket.
func socketGroup(reason string) string {
	for _, group := range []string{"token", "origin", "handler"} {
		if strings.Contains(reason, group) {
			return group
		}
	}
	return "other"
}
