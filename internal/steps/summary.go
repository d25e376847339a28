package steps

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/skein-mesh/skein/internal/checks"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// LoggedOut is the reason for a client that has shown no login. Every correct server refuses it, so it
// causes no finding.
const LoggedOut = "logged_out"

// repeated is the number of failures from which a step without a success counts as failing. A single page that retries
// reaches it within seconds.
const repeated = 3

// Summary is one step in all processes, in the last ten minutes.
type Summary struct {
	Name      string   `json:"step"`
	Worked    uint64   `json:"worked"`
	Failed    uint64   `json:"failed"`
	Topic     string   `json:"topic,omitempty"`     // of a success
	Causes    []Cause  `json:"causes,omitempty"`    // the most frequent first
	Uncounted []string `json:"uncounted,omitempty"` // processes without counts at which the step may work

	step      Step
	hasWorked bool     // since the start of a process
	backend   *Summary // the publishes without the broadcasts of handlers; nil if there are none of those
}

// Cause counts the failures for one reason.
type Cause struct {
	Reason  string `json:"reason"`
	Count   uint64 `json:"count"`
	Example string `json:"example"`
}

// String describes the cause in one line.
func (c Cause) String() string { return c.Reason + ": " + c.Example }

// Process is what is known about an edge or a router.
type Process struct {
	ID     string
	Router bool
	Node   *adminv1.NodeInfo // nil if it has not responded
	Load   *fleetv1.Edge     // of an edge; nil if unknown
}

// mayServe reports whether a step may work at a process that has not reported its counts.
func (p Process) mayServe(step Step) bool {
	switch {
	case p.Router || step == Publish:
		return p.Router && step == Publish
	case step == Connect:
		return p.Load == nil || p.Load.GetConnections() > 0
	}
	return p.Load == nil || p.Load.GetChannels() > 0
}

// Sum returns a summary for each [Step], or nil if no process counts.
func Sum(processes []Process) []Summary {
	if !slices.ContainsFunc(processes, func(p Process) bool { return len(p.Node.GetSteps()) > 0 }) {
		return nil
	}

	all := make([]Summary, allSteps)
	for step := range allSteps {
		s := Summary{Name: step.String(), step: step}
		for _, p := range processes {
			i := slices.IndexFunc(p.Node.GetSteps(), func(r *adminv1.Step) bool { return r.GetName() == s.Name })
			if i >= 0 {
				s.Add(p.Node.GetSteps()[i])
			} else if p.mayServe(step) {
				s.Uncounted = append(s.Uncounted, p.ID)
			}
		}
		all[step] = s
	}

	all[Publish].addBroadcasts(processes)
	return all
}

// addBroadcasts adds the broadcasts of handlers to the publishes.
func (s *Summary) addBroadcasts(processes []Process) {
	backend := *s
	backend.Causes = slices.Clone(s.Causes)
	for _, p := range processes {
		for _, step := range p.Node.GetSteps() {
			if step.GetName() == broadcastsName {
				s.Add(step)
				s.backend = &backend
			}
		}
	}
}

// Add adds the counts of one process.
func (s *Summary) Add(r *adminv1.Step) {
	s.Worked += r.GetWorked()
	s.hasWorked = s.hasWorked || r.GetHasWorked()
	if r.GetWorked() > 0 {
		s.Topic = r.GetTopic()
	}

	for _, f := range r.GetFailures() {
		s.Failed += f.GetCount()
		if i := slices.IndexFunc(s.Causes, func(c Cause) bool { return c.Reason == f.GetReason() }); i >= 0 {
			s.Causes[i].Count += f.GetCount()
		} else {
			s.Causes = append(s.Causes, Cause{f.GetReason(), f.GetCount(), f.GetExample()})
		}
	}

	slices.SortFunc(s.Causes, func(a, b Cause) int { return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Reason, b.Reason)) })
}

// Untried reports whether the step has certainly neither worked since the start, nor failed lately.
func (s *Summary) Untried() bool { return !s.hasWorked && s.Failed == 0 && len(s.Uncounted) == 0 }

// OnlyLoggedOut reports whether the step has never worked, and all recent clients were [LoggedOut].
func (s *Summary) OnlyLoggedOut() bool {
	return !s.hasWorked && len(s.Uncounted) == 0 && len(s.Causes) == 1 && s.Causes[0].Reason == LoggedOut
}

// Fails returns the main cause if the step has repeated failures and no success. remedies.go assigns each cause a
// [blame]. Fails first considers only the faults of the server, and then the refusals too. Once a step has worked, the
// refusals that correct applications also cause do not count: at night, the tab of a user who has logged out may be the
// only one that connects.
func (s *Summary) Fails() (Cause, bool) {
	blamed := func(c Cause) blame { return remedyFor(s.step, c.Reason).blame }
	if cause, fails := s.failsWithout(func(c Cause) bool { return blamed(c) != server }); fails {
		return cause, true
	}

	return s.failsWithout(func(c Cause) bool {
		routine := s.hasWorked && blamed(c) == usual
		return c.Reason == LoggedOut || routine
	})
}

func (s *Summary) failsWithout(ignored func(Cause) bool) (Cause, bool) {
	causes := slices.DeleteFunc(slices.Clone(s.Causes), ignored)
	var failed uint64
	for _, c := range causes {
		failed += c.Count
	}

	if failed < repeated || s.Worked > 0 || len(s.Uncounted) > 0 {
		return Cause{}, false
	}
	return causes[0], true
}

// Finding describes a step that fails, and is nil for other steps.
func (s *Summary) Finding() *adminv1.Finding {
	cause, fails := s.Fails()
	if !fails {
		return s.backend.backendFinding()
	}

	fix := remedyFor(s.step, cause.Reason)
	meaning := fmt.Sprintf("%s In the last 10 minutes, %d attempts have failed, and none has worked.", effects[s.step], s.Failed)
	check := checks.StepFails
	if fix.blame != server {
		check = checks.StepRefuses
		meaning += " These refusals may be right, as for a crawler or a user who has logged out. " +
			"Try it with your own app: one success ends this note."
	}

	return check.Finding(checks.Details{
		Subject: s.Name, Text: fmt.Sprintf("every %s fails: %s", s.Name, cause),
		Meaning: meaning, Advice: fix.text,
	})
}

// backendFinding is [Summary.Finding] for the publishes of backends alone, whose failures the working broadcasts of
// handlers would hide in the sum. s may be nil.
func (s *Summary) backendFinding() *adminv1.Finding {
	if s == nil {
		return nil
	}
	f := s.Finding()
	if f != nil {
		f.Meaning += " Only the broadcasts of handlers work."
	}
	return f
}
