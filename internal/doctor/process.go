package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/pkg/version"
)

// maxSkew is the maximum difference between clocks. Times in tokens have a precision of
// one second.
const maxSkew = 500 * time.Millisecond

// clocks finds processes whose clock differs from the median clock by more than maxSkew
// and the error of the measurement.
func clocks(f Fleet) []Finding {
	type clocked struct {
		id string
		Clock
	}

	var known []clocked
	add := func(id string, c Clock) {
		if c.Known {
			known = append(known, clocked{id, c})
		}
	}
	for _, m := range f.members() {
		add(m.ID, m.Clock)
	}
	for _, e := range f.Edges {
		add(e.ID, e.Clock)
	}

	if len(known) < 2 {
		return nil
	}

	slices.SortFunc(known, func(a, b clocked) int { return int(a.Offset - b.Offset) })
	middle := known[(len(known)-1)/2]
	var all []Finding
	for _, k := range known {
		off, margin := k.Offset-middle.Offset, k.Error+middle.Error
		if off.Abs()-margin <= maxSkew {
			continue
		}

		relation := "ahead of"
		if off < 0 {
			relation = "behind"
		}
		all = append(all, newFinding(
			checks.ClockSkew, k.id, fmt.Sprintf("the clock of %s is %s %s the clock of %s (accuracy %s)",
				k.id, off.Abs().Round(time.Millisecond), relation, middle.id, margin.Round(time.Millisecond)),
			"Tokens expire too early or too late on this process, and its logs and traces have wrong times. The order of messages is not affected.",
			"Run a time service, such as chrony or systemd-timesyncd, on this machine.",
		))
	}
	return all
}

// versions finds processes with different versions.
func versions(f Fleet) []Finding {
	versions := map[string]string{}
	for _, m := range f.members() {
		versions[m.ID] = m.Version
	}
	for _, e := range f.Edges {
		versions[e.ID] = e.Version
	}

	text := differences(versions, func(value string) string { return value + " on " })
	if text == "" || f.onlyBuildsDiffer(versions) {
		return nil
	}

	effect := "This is normal during an upgrade. New features may not work yet."
	remedy := "Complete the upgrade, or undo it: " +
		"first the routers, then the presence instances, then the edges (docs/upgrading.md)."
	if err := incompatibility(versions); err != nil {
		effect = "Messages may be lost, and processes may be unable to restart."
		remedy = "The " + err.Error() + " (docs/upgrading.md)."
	}
	return []Finding{newFinding(checks.MixedVersions, "fleet", "processes run different versions: "+text, effect, remedy)}
}

// incompatibility returns the error of the first two versions that must not run in one fleet.
func incompatibility(versionByID map[string]string) error {
	all := slices.Compact(slices.Sorted(maps.Values(versionByID)))
	for i, a := range all {
		for _, b := range all[i+1:] {
			if err := version.Compatible(a, b); err != nil {
				return err
			}
		}
	}
	return nil
}

// onlyBuildsDiffer reports whether all processes have the same release, and all of one service the same build.
// That lasts for as long as each service has an image tag of its own.
func (f Fleet) onlyBuildsDiffer(versions map[string]string) bool {
	releases := map[string]bool{}
	builds := map[string]string{}
	uniform := true
	add := func(service, id string) {
		release, _, _ := strings.Cut(versions[id], "+")
		releases[release] = true
		builds[service] = cmp.Or(builds[service], versions[id])
		uniform = uniform && builds[service] == versions[id]
	}

	for _, m := range f.Routers {
		add("router", m.ID)
	}
	for _, m := range f.Presence {
		add("presence", m.ID)
	}
	for _, e := range f.Edges {
		add("edge", e.ID)
	}
	return uniform && len(releases) == 1
}

// gossip finds members whose gossip is neither encrypted nor limited to this machine.
func gossip(f Fleet) []Finding {
	var open []string
	for _, m := range f.members() {
		if m.Exposed {
			open = append(open, m.ID)
		}
	}
	if len(open) == 0 {
		return nil
	}

	return []Finding{newFinding(
		checks.GossipWithoutKey, strings.Join(open, ", "), "gossip is not encrypted: "+strings.Join(open, ", "),
		"Any host that can reach these ports can read the list of members, and join the fleet as a router.",
		"Make a key with skein keys gossip, and give it to all processes in gossip_key_file. "+
			"Then change fleet_auth to optional and to required, with a rolling restart for each step.",
	)}
}

// ambiguousIDs finds edges that have the id of a member.
func ambiguousIDs(f Fleet) []Finding {
	var all []Finding
	for _, e := range f.Edges {
		if f.hasMember(e.ID) {
			all = append(all, newFinding(
				checks.AmbiguousID, e.ID, "an edge and a router or presence instance have the same id "+e.ID,
				"Both work, but doctor cannot check the settings of this edge, and other commands may miss it.",
				"Give each process its own id, or omit the option id.",
			))
		}
	}
	return all
}
