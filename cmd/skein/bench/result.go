package bench

import (
	"cmp"
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Report is the result of one command for the target, and for the floor if it was
// requested.
type Report struct {
	Scenario string  `json:"scenario"`
	Floor    *Result `json:"floor,omitempty"`
	Target   *Result `json:"target"`
	Ratios   *Ratios `json:"ratios,omitempty"`
}

// Ratios compares the target with the floor. 1.15 means 15 % more.
type Ratios struct {
	CPU    float64 `json:"cpu_per_operation,omitempty"`
	Memory float64 `json:"bytes_per_socket,omitempty"`
	Rate   float64 `json:"deliveries_per_second,omitempty"`
}

// Result has the measurements of one target.
type Result struct {
	Sockets   int             `json:"sockets"` // open at the end
	Connect   *Phase          `json:"connect,omitempty"`
	Join      *Phase          `json:"join,omitempty"`
	Fanout    *Fanout         `json:"fanout,omitempty"`
	Presence  *PresenceResult `json:"presence,omitempty"`
	Closed    int             `json:"closed"` // sockets that the server closed
	Problem   string          `json:"problem,omitempty"`
	Operation string          `json:"operation"` // the unit of the CPU costs
	Processes []Process       `json:"processes"`
	Client    Process         `json:"client"` // this process
}

// Phase has the results of many equal steps, such as connects.
type Phase struct {
	Count     int     `json:"count"`
	Failed    int     `json:"failed"`
	Seconds   float64 `json:"seconds"`
	PerSecond float64 `json:"per_second"`
	Latency   Latency `json:"latency_ms"`
}

// Fanout has the results of the published messages.
type Fanout struct {
	Published           int     `json:"published"` // accepted by the fleet
	Refused             int     `json:"refused"`
	Unanswered          int     `json:"unanswered"`
	Seconds             float64 `json:"seconds"` // until the publishing has ended, and the last delivery has arrived
	PublishedPerSecond  float64 `json:"published_per_second"`
	Expected            int     `json:"expected"` // deliveries
	Delivered           int     `json:"delivered"`
	DeliveriesPerSecond float64 `json:"deliveries_per_second"`
	Lost                int     `json:"lost"`
	Duplicated          int     `json:"duplicated"`
	OutOfOrder          int     `json:"out_of_order"`
	Foreign             int     `json:"foreign"`              // of unexpected topics or publishers
	OtherRuns           int     `json:"other_runs,omitempty"` // deliveries from other generators; not part of Delivered
	Omitted             int     `json:"omitted,omitempty"`    // messages of the rate that were never sent
	Latency             Latency `json:"latency_ms"`
	Acknowledged        Latency `json:"acknowledged_ms"`
}

// PresenceResult has the results of the presence lists.
type PresenceResult struct {
	Users              int     `json:"users"`
	Topics             int     `json:"topics"`
	Lists              int     `json:"lists"`            // that were checked
	Incomplete         int     `json:"incomplete"`       // lists without all users after the timeout
	CompleteSeconds    float64 `json:"complete_seconds"` // from the first join until all lists were complete
	HeldSeconds        float64 `json:"held_seconds"`
	HeldCalls          int     `json:"held_calls"`      // calls of onJoin and onLeave during this time
	SpuriousJoins      int     `json:"spurious_joins"`  // calls of onJoin, at any time, for users who were in the list before
	SpuriousLeaves     int     `json:"spurious_leaves"` // calls of onLeave, at any time, for users who stayed
	EmptySeconds       float64 `json:"empty_seconds"`   // from the first leave until all users who left were removed from the lists
	Ghosts             int     `json:"ghosts"`          // lists that still had such users after the timeout
	Frames             int     `json:"frames"`          // received by all clients before they left
	Bytes              int     `json:"bytes"`           // size of these frames with their headers
	BytesPerClient     float64 `json:"bytes_per_client"`
	HeldBytesPerClient float64 `json:"bytes_per_client_held"` // part of these bytes after the lists were complete
}

// Process has the resources that a process used during the measurement.
type Process struct {
	Name                  string  `json:"name"`
	PID                   int     `json:"pid"`
	Ended                 bool    `json:"ended,omitempty"` // before the end of the measurement
	CPUSeconds            float64 `json:"cpu_seconds"`
	CPUMicrosPerOperation float64 `json:"cpu_us_per_operation"`
	RSSBytes              uint64  `json:"rss_bytes"`
	BytesPerSocket        float64 `json:"bytes_per_socket,omitempty"`
}

// Latency has quantiles in milliseconds.
type Latency struct {
	P50 float64 `json:"p50"`
	P90 float64 `json:"p90"`
	P99 float64 `json:"p99"`
	Max float64 `json:"max"`
}

func quantiles(h *hdrhistogram.Histogram) Latency {
	ms := func(us int64) float64 { return float64(us) / 1000 }
	return Latency{ms(h.ValueAtQuantile(50)), ms(h.ValueAtQuantile(90)), ms(h.ValueAtQuantile(99)), ms(h.Max())}
}

// phase counts equal steps.
type phase struct {
	began   time.Time
	done    int
	failed  int
	latency *hdrhistogram.Histogram
}

func startPhase() *phase { return &phase{began: time.Now(), latency: newHistogram()} }

func (p *phase) result(ended time.Time) *Phase {
	took := ended.Sub(p.began).Seconds()
	return &Phase{p.done, p.failed, took, perSecond(p.done, took), quantiles(p.latency)}
}

func perSecond(n int, seconds float64) float64 { return over(float64(n), seconds) }

// over returns a quotient, or 0 if nothing was measured for the divisor.
func over(a, b float64) float64 {
	if b <= 0 {
		return 0
	}
	return a / b
}

// sum returns the total CPU and memory of all processes.
func (r *Result) sum() (cpu, memory float64) {
	for _, p := range r.Processes {
		cpu += p.CPUMicrosPerOperation
		memory += p.BytesPerSocket
	}
	return cpu, memory
}

// compare returns nil without a floor.
func compare(target, floor *Result) *Ratios {
	if floor == nil {
		return nil
	}

	var r Ratios
	cpu, memory := target.sum()
	floorCPU, floorMemory := floor.sum()
	r.CPU = over(cpu, floorCPU)
	if target.Fanout != nil && floor.Fanout != nil {
		r.Rate = over(target.Fanout.DeliveriesPerSecond, floor.Fanout.DeliveriesPerSecond)
	} else {
		r.Memory = over(memory, floorMemory) // messages in flight use memory, too
	}
	return &r
}

// Failed returns a short description of the problem of a run, or "".
func (r *Report) Failed() string {
	t := r.Target
	return cmp.Or(t.Problem, t.Fanout.problem(), t.Presence.problem())
}

func (f *Fanout) problem() string {
	switch {
	case f == nil:
		return ""
	case f.Published == 0:
		return "no message was accepted"
	case f.Lost > 0 || f.Duplicated > 0 || f.OutOfOrder > 0 || f.Foreign > 0:
		return "messages were lost, duplicated, out of order or foreign"
	}
	return ""
}

func (p *PresenceResult) problem() string {
	switch {
	case p == nil:
		return ""
	case p.Incomplete > 0:
		return fmt.Sprintf("%d of %d lists were not complete in time; the number of users per topic may be above presence.max_listed", p.Incomplete, p.Lists)
	case p.SpuriousJoins > 0 || p.SpuriousLeaves > 0:
		return "the lists reported joins or leaves of users who stayed"
	case p.Ghosts > 0:
		return fmt.Sprintf("%d of %d lists still contain users who left", p.Ghosts, p.Lists)
	}
	return ""
}
