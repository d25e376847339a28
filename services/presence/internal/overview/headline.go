package overview

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/doctor"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// maxTitle is the number of characters in a title that can be read at a glance.
const maxTitle = 100

// headline summarizes an overview: problems that affect clients, otherwise the clients that
// move or a rollout that waits, otherwise the notices.
func headline(o *fleetv1.Overview, events []*fleetv1.Event) *fleetv1.Headline {
	problems := o.GetProblems()
	if len(problems) > 0 && problems[0].GetLevel() == fleetv1.Level_LEVEL_TROUBLE {
		return trouble(o)
	}
	if h := cmp.Or(rolloutMoves(o), moving(o, events), rolloutResult(o)); h != nil {
		return h
	}
	if len(problems) > 0 {
		return trouble(o)
	}

	var serving, used, clients uint64
	for _, e := range o.GetEdges() {
		if e.GetGone() == nil {
			serving++
			used += uint64(min(e.GetConnections(), 1))
			clients += uint64(e.GetConnections())
		}
	}
	if serving == 0 {
		return &fleetv1.Headline{
			Level: fleetv1.Level_LEVEL_NOTICE, Title: "No edge has reported yet",
			Detail: "Start one with skein-edge --routers HOST:PORT. It appears here within a second.",
		}
	}

	detail := counted(clients, "client is", "clients are") + " connected to "
	switch {
	case clients == 0:
		detail = "No clients are connected"
	case len(o.GetEdges()) == 1 && len(o.GetRouters()) == 1: // as in one server, whose operator knows no edges
		detail += "Skein"
	case used < serving:
		detail += fmt.Sprintf("%d of %d edges", used, serving)
	default:
		detail += counted(serving, "edge", "edges")
	}

	h := &fleetv1.Headline{Level: fleetv1.Level_LEVEL_WELL, Title: "All is well", Detail: detail + "."}
	if slices.ContainsFunc(o.GetRouters(), func(r *fleetv1.RouterOverview) bool { return r.GetUnknown() == notAsked }) {
		h.Detail += " Problems that only routers and edges know of are not shown: " + notAsked + ". Run skein doctor for them."
	}
	return h
}

// trouble is the headline for the problems of the highest level, which come first in o and may be mere notices. It
// names at most two, because a third one rarely changes what an operator checks first.
func trouble(o *fleetv1.Overview) *fleetv1.Headline {
	worst := o.GetProblems()[0]
	same := slices.DeleteFunc(slices.Clone(o.GetProblems()), func(p *fleetv1.Problem) bool {
		return p.GetLevel() != worst.GetLevel()
	})
	same = withOneExampleKey(same)

	h := &fleetv1.Headline{Level: worst.GetLevel(), Title: title(worst), Since: worst.GetSince(), Detail: worst.GetMeaning()}
	named := 1
	mayNameTwo := len(same) > 1 && worst.GetLevel() == fleetv1.Level_LEVEL_TROUBLE && !isOutage(worst.GetCheck())
	if mayNameTwo {
		if two := both(h.GetTitle(), title(same[1])); len(two) <= maxTitle {
			h.Title, named = two, 2
		}
	}
	h.Title = capital(h.GetTitle())
	if _, remedy, ok := strings.Cut(statement(worst), "; check "); ok {
		h.Detail += " Check " + remedy + "."
	}
	if others := len(same) - named; others > 0 {
		h.Detail += " " + counted(uint64(others), "other problem is", "other problems are") + " listed below."
	}

	if common := sameHost(o, same); common != "" {
		all := "Both run"
		if len(same) > 2 {
			all = "All of them run"
		}
		h.Detail = fmt.Sprintf("%s on %s: look at this machine first. %s", all, common, h.GetDetail())
	}

	h.DrainEdge = drainHelps(o, same)
	return h
}

// both combines the titles of two problems.
func both(a, b string) string {
	const same = " vanished"
	if first, ok := strings.CutSuffix(a, same); ok && strings.HasSuffix(b, same) {
		return first + " and " + b
	}
	return a + ", and " + b
}

// title returns the first part of the text of a problem, which names the problem. It relies on the usual form of these
// texts: the problem, then details after ": " or ", so ", and then a remedy after "; check ".
func title(p *fleetv1.Problem) string {
	if role, ok := strings.CutPrefix(p.GetCheck(), doctor.Vanished); ok {
		if role == "presence" {
			role = "presence instance"
		}
		return role + " " + p.GetSubject() + " vanished"
	}
	switch {
	case isExampleKey(p):
		return "public example keys are in use"
	case p.GetCheck() == checks.NoRouter.Name():
		return "no router runs, and no message is delivered"
	}

	text, _, _ := strings.Cut(statement(p), "; check ")
	setting := settingName.FindStringSubmatch(text)
	if setting != nil && p.GetLevel() == fleetv1.Level_LEVEL_NOTICE {
		return shortened("the settings of " + setting[1] + " need attention")
	}
	for _, end := range []string{": ", ", so "} {
		start, _, _ := strings.Cut(text, end)
		if isClause := len(strings.Fields(start)) > 2; isClause { // and not the name of a file or a process
			text = start
		}
	}
	return shortened(text)
}

// statement returns the text of a problem without the processes that report it.
func statement(p *fleetv1.Problem) string {
	text, _, _ := strings.Cut(p.GetText(), " (reported by ")
	return text
}

// settingName matches a text that begins with the name of an option, a namespace or a mount, instead of a sentence.
var settingName = regexp.MustCompile(`^([\w-]+|\w+ "[^"]*"): `)

// shortened cuts a long title after a word. The list of problems has the whole text.
func shortened(title string) string {
	if len(title) <= maxTitle {
		return title
	}

	start := strings.ToValidUTF8(title[:maxTitle], "")
	if space := strings.LastIndex(start, " "); space > 0 {
		start = start[:space]
	}
	return start + "…"
}

// sameHost returns the host on which all processes with these problems run, if the fleet
// also has other hosts.
func sameHost(o *fleetv1.Overview, problems []*fleetv1.Problem) string {
	hosts, distinct := map[string]string{}, map[string]bool{}
	for _, e := range o.GetEdges() {
		hosts[e.GetId()], distinct[e.GetHost()] = e.GetHost(), true
	}
	for _, r := range o.GetRouters() {
		hosts[r.GetId()], distinct[r.GetHost()] = r.GetHost(), true
	}

	subjects := map[string]bool{}
	common := hosts[problems[0].GetSubject()]
	for _, p := range problems {
		subjects[p.GetSubject()] = true
		if hosts[p.GetSubject()] != common {
			return ""
		}
	}
	if len(subjects) < 2 || len(distinct) < 2 {
		return ""
	}
	return common
}

// drainHelps returns the edge that delivers late, if other edges can take over its clients.
func drainHelps(o *fleetv1.Overview, problems []*fleetv1.Problem) string {
	free := slices.ContainsFunc(o.GetEdges(), func(e *fleetv1.EdgeOverview) bool {
		return e.GetGone() == nil && !e.GetLate() && e.GetState() == fleetv1.EdgeState_EDGE_STATE_READY
	})
	i := slices.IndexFunc(problems, func(p *fleetv1.Problem) bool { return p.GetCheck() == checks.EdgeSlow.Name() })
	if i < 0 || !free {
		return ""
	}

	id := problems[i].GetSubject()
	draining := slices.ContainsFunc(o.GetEdges(), func(e *fleetv1.EdgeOverview) bool {
		return e.GetId() == id && e.GetState() == fleetv1.EdgeState_EDGE_STATE_DRAINING
	})
	if draining {
		return ""
	}
	return id
}

// moving describes the clients that move to other edges; nil if there are none.
func moving(o *fleetv1.Overview, events []*fleetv1.Event) *fleetv1.Headline {
	r := o.GetRebalancing()
	h := &fleetv1.Headline{Level: fleetv1.Level_LEVEL_MOVING, Since: r.GetBegan()}

	var drains []string
	draining := func(e *fleetv1.EdgeOverview) bool { return e.GetState() == fleetv1.EdgeState_EDGE_STATE_DRAINING }
	for _, e := range o.GetEdges() {
		if e.GetGone() == nil && draining(e) && e.GetConnections() > 0 {
			drains = append(drains, e.GetId())
		}
	}

	switch {
	case len(drains) > 0:
		h.Title, h.Since = "Edge "+drains[0]+" drains", since(events, "drain", drains[0])
		if len(drains) > 1 {
			h.Title = "Edges " + strings.Join(drains, ", ") + " drain"
		}
		h.Detail = counted(connections(o, draining), "client is", "clients are") +
			" still connected there, and will reconnect to other edges."
	case r.GetBegan() != nil:
		h.Title = "Connections are being rebalanced"
		if id := receiver(o); id != "" {
			h.Title = "Edge " + id + " receives clients"
			if joined := since(events, "joined", id); joined != nil {
				h.Title, h.Since = "Edge "+id+" joined and receives clients", joined
			}
		}
		h.Detail = fmt.Sprintf("%s of %s moved.",
			number(uint64(r.GetMoved())), counted(uint64(r.GetPredicted()), "client has", "clients have"))
	default:
		return nil
	}
	h.Detail += pace(o)
	return h
}

// pace returns a further sentence if a handler limits the moves.
func pace(o *fleetv1.Overview) string {
	for _, e := range o.GetEdges() {
		if e.GetWaitsFor() != "" {
			return " Clients move as fast as handler " + e.GetWaitsFor() + " admits them."
		}
	}
	return ""
}

// receiver returns the edge with the fewest connections compared with its target.
func receiver(o *fleetv1.Overview) string {
	id, highest := "", uint32(0)
	for _, e := range o.GetEdges() {
		missing := e.GetTarget() - min(e.GetConnections(), e.GetTarget())
		if e.GetGone() == nil && missing > highest {
			id, highest = e.GetId(), missing
		}
	}
	return id
}

// since returns the time of the latest event of this kind.
func since(events []*fleetv1.Event, kind, subject string) *timestamppb.Timestamp {
	for _, e := range slices.Backward(events) {
		if e.GetKind() == kind && e.GetSubject() == subject {
			return e.GetTime()
		}
	}
	return nil
}

func connections(o *fleetv1.Overview, which func(*fleetv1.EdgeOverview) bool) uint64 {
	var sum uint64
	for _, e := range o.GetEdges() {
		if e.GetGone() == nil && which(e) {
			sum += uint64(e.GetConnections())
		}
	}
	return sum
}

func counted(n uint64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return number(n) + " " + many
}

// number formats a number with commas, such as 40,112.
func number(n uint64) string {
	if n < 1000 {
		return strconv.FormatUint(n, 10)
	}
	return fmt.Sprintf("%s,%03d", number(n/1000), n%1000)
}

func capital(s string) string {
	for i, first := range s {
		return string(unicode.ToUpper(first)) + s[i+len(string(first)):]
	}
	return s
}
