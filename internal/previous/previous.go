// Package previous lists what a process does only so that a fleet can roll from release 0.14.0 and back. All of it can
// go in the release after 0.15.0, when version.Compatible no longer admits 0.14.0. Reserve the numbers of the fields
// then.
//
// Most functions of this package set fields that only 0.14.0 reads. Each says what that release does without them.
// These further ones are sent for it too, from the package of their subject:
//
//   - AttachResponse.restriction, see SetRestriction of the router's package attach. Without it, an edge of 0.14.0 that
//     starts without namespaces admits clients that the routers' namespaces keep out.
//   - PeerRequest.edges after each change, for a peer without Hello.edge_changes. See TakesEdgeChanges of the
//     router's links.
//   - PollRequest.renews, from the edge's package longpoll. Without it, 0.14.0 does not renew the session's token.
//   - Choice.seq, from choice.Store. Without it, 0.14.0 ignores the stored choice.
//   - Finding.specific_check, for the rows of package checks with newSinceLastRelease. These notes travel under another
//     name, or the doctor of 0.14.0 would exit with 1.
//   - Hello.edge_changes and CallHandlersResponse.reads_histories. They only tell this release from 0.14.0, so 0.15.0
//     reads them, and they must be sent for one more release than the rest.
//
// These are read only because 0.14.0 sends or needs them:
//
//   - The first three fields of Absence, in the router's package ownership.
//   - NodeInfo.notes and Finding.specific_check, which doctor needs for the notes of such a process.
//   - The option filter_params, see onlyForPreviousRelease of package conf.
//   - HistoryEntry.age_ms of 0 beside erased_age_ms, and a resume token in the responses of a TakeResponse.
//   - The note LooseConsent of package checks, which only such a process reports.
//
// These allow for what 0.14.0 lacks:
//
//   - The router's History cuts a page, because such an owner ignores the limit.
//   - skein rollout accepts a canary without a verdict, and edges without a reason for waiting. It and the dashboard
//     say when presence cannot compare the groups or describe the rollout.
//   - skein confirm-off names the routers that do not know the command.
//
// Hello.histories and CloseChannelsResponse.prefix look like such flags, but stay: the first has the rules of a router,
// and the second is public.
package previous

import (
	"strings"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// RunsOn reports whether an edge runs that release, whose reports lack some options and causes of failures.
func RunsOn(e *fleetv1.Edge) bool { return strings.HasPrefix(e.GetVersion(), "0.14.") }

// RouterHello completes the hello of a router. Otherwise 0.14.0 would move no subscription of a backend, send the
// publishes of a chain one by one, and register and flood all topics after each change of the view.
func RouterHello(h *meshv1.Hello) {
	h.Cuts = true
	h.LeavingCuts = true
	h.Chains = true
	h.KeepsInterests = true
}

// Take completes the request for a subscription. Otherwise 0.14.0 would cut the backlog at the last loss.
func Take(req *meshv1.TakeRequest) {
	req.AnnouncesErased = true
	req.AnnouncesResumed = true
}

// SiteStatus completes the status of a router. Otherwise 0.14.0 would report an erasure as done without waiting for
// this router's fence.
func SiteStatus(status *meshv1.SiteStatus) { status.ReturnsFences = true }

// Absence repeats the absent routers of a report in the only fields that 0.14.0 knows. That release awaits only the
// routers that may have clients, and have no replacement. Without Updated, it would expect no further report.
func Absence(report *meshv1.Absence) {
	report.Updated = true
	for _, r := range report.GetAbsent() {
		if r.GetServing() && r.GetFleet() > 0 {
			report.Routers = append(report.Routers, r.GetId())
			report.Fleet = max(report.GetFleet(), r.GetFleet())
			report.Age = r.GetAge()
		}
	}
}

// Push completes the call for a push. Otherwise 0.14.0 would leave the broadcasts of the response to the edge.
func Push(call *meshv1.HandlerCall) { call.Publish = true }

// Disconnected completes the response of an edge. Otherwise 0.14.0 would fail each closing of channels by prefix.
func Disconnected(result *meshv1.Disconnected) { result.Prefixes = true }
