// Package doctor finds problems of a fleet. The caller calls the processes of the fleet
// ([Survey]), and combines their responses ([Responses]). [Examine] then
// returns findings with their meaning and a fix. A healthy fleet has no findings.
//
// `skein doctor` and every presence instance use this package.
package doctor

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// Check is the kind of a finding, by the name that users see, such as "handler-down".
type Check string

// Fleet is the state of a fleet at one time.
type Fleet struct {
	Routers  []Member
	Presence []Member
	Edges    []Edge          // attached to a router, or reporting to presence
	Status   *fleetv1.Status // of the planner; nil if no instance returned it
	Reports  []Report
	Refusals []Refusals
	Options  map[string]map[string]string // that must be equal, by name and process
	Rules    []Rules                      // of the processes that report them
	Local    bool                         // the whole fleet is one process, such as skein dev

	sources []sources // of all members and edges
	off     []string  // the routers that an operator has confirmed as off
}

// Report is a finding of a process about itself or about a service that it uses. A
// service adds findings with AddFindings of package node. They need no second check,
// because the process has observed the problem for a while.
type Report struct {
	From    string // id of the process; empty if the counts of several make the finding
	Finding Finding
}

// Refusals counts the clients or callers that one process rejected for one reason.
type Refusals struct {
	Node    string `json:"node"    col:"by"`
	Reason  string `json:"reason"  col:"reason"`
	Count   uint64 `json:"count"   col:"count"` // in the last ten minutes
	Example string `json:"example" col:"example"`
}

// Member is a router or a presence instance.
type Member struct {
	ID        string
	Address   string
	Version   string
	Ready     bool            // in the view of the first router that was queried
	Problem   string          // why it did not respond; empty if it did
	Unknown   bool            // it was not called, so the fields below have no values
	View      uint64          // hash of its view
	Attached  map[string]bool // attached edges of a router; true if the edge is synced
	Elected   string          // id of the planner according to this presence instance
	Clock     Clock
	Exposed   bool // its gossip has no key and is reachable from other machines
	NoReports bool // a presence instance that did not return the load reports

	Activity *fleetv1.RouterActivity // of a router; nil if unknown

	access access
}

// Edge is one edge.
type Edge struct {
	ID      string
	Version string
	Report  *fleetv1.Edge // its last report; nil if it does not report
	Clock   Clock
}

// Clock compares the clock of a process with the clock of the caller.
type Clock struct {
	Known  bool
	Offset time.Duration // positive if the clock is ahead
	Error  time.Duration // maximum error of the offset in both directions
}

// Examine checks the state of a fleet and returns the findings, the most severe first.
// [Reported] returns the findings of the processes themselves.
func Examine(f Fleet) []Finding {
	var all []Finding
	checks := []func(Fleet) []Finding{
		reach, redundancy, deliveries, queues, views, elections, attachments, readiness, planners, warnings, polls, overrides, clocks, versions,
		options, mixedRules, services, gossip, ambiguousIDs, openPresence, ignoredSettings, unlisted,
		strayClients, openChoice, absentClients, unevenValues,
	}
	if f.single() { // it has no process to compare with, or to move clients to
		checks = []func(Fleet) []Finding{deliveries, queues, readiness, overrides, overload}
	}

	for _, check := range checks {
		all = append(all, check(f)...)
	}
	return f.named(all)
}

// Lasting returns the findings of the later check that the earlier check also had. Many
// problems exist only for a moment after a change.
func Lasting(earlier, later []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(later), func(l Finding) bool {
		return !slices.ContainsFunc(earlier, func(e Finding) bool { return e.Check == l.Check && e.Subject == l.Subject })
	})
}

// members returns the routers and the presence instances.
func (f Fleet) members() []Member { return slices.Concat(f.Routers, f.Presence) }

func (f Fleet) hasMember(id string) bool {
	return slices.ContainsFunc(f.members(), func(m Member) bool { return m.ID == id })
}

// differences lists the processes that have each value, the most common value first, or returns
// "" if all have the same. describe returns the text before the ids of a value.
func differences(valueByID map[string]string, describe func(value string) string) string {
	ids := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(valueByID)) {
		ids[valueByID[id]] = append(ids[valueByID[id]], id)
	}
	if len(ids) < 2 {
		return ""
	}

	var parts []string
	byFrequency := func(a, b string) int { return cmp.Or(cmp.Compare(len(ids[b]), len(ids[a])), cmp.Compare(a, b)) }
	for _, value := range slices.SortedFunc(maps.Keys(ids), byFrequency) {
		parts = append(parts, describe(value)+strings.Join(ids[value], ", "))
	}
	return strings.Join(parts, "; ")
}
