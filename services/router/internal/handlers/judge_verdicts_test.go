package handlers

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
)

var (
	seedCount   = flag.Int("faults", 25, "number of random incidents")
	firstSeed   = flag.Uint64("first-fault", 0, "seed of the first one")
	onlyTrouble = flag.String("trouble", "", "skip the incidents with any other trouble, such as all but stall")
)

// TestSlowApplicationsUnderFaults judges late calls and retries, in applications whose handler_calls is right.
func TestSlowApplicationsUnderFaults(t *testing.T) {
	v := &verdicts{T: t, judged: map[string]int{}, broken: map[string]int{}}
	incidents, missing := 0, 0
	for i := range *seedCount {
		c := newIncident(*firstSeed + uint64(i))
		if *onlyTrouble != "" && c.trouble != *onlyTrouble {
			continue
		}

		v.observed, v.misses = observe(t, c), false
		v.judgePages()
		v.judgeOthers()
		v.judgeMessages()
		incidents++
		missing += oneIf(v.misses)
	}

	for _, property := range slices.Sorted(maps.Keys(v.judged)) {
		fmt.Fprintf(os.Stdout, "%-52s broken by %d of %d\n", property, v.broken[property], v.judged[property])
		if most := tolerated(property, v.judged[property]); v.broken[property] > most {
			t.Errorf("more than %d incidents break %q", most, property)
		}
	}
	fmt.Fprintf(os.Stdout, "%-52s broken by %d of %d\n", "any of these", missing, incidents)
}

// missed has the share of the incidents that break each property, in the first 1,000 seeds. The others must always
// hold. tests/bench/README.md has the causes.
var missed = map[string]float64{
	"1 plain pushes give the pool back":        2.0 / 106,
	"2 a channel's pushes are stored in order": 3.0 / 401,
	"2 a stall loses no stored message":        8.0 / 124,
	"2 slow plain pushes are broadcast":        3.0 / 42,
	"2 stuck messages let a slow one arrive":   1.0 / 30, // none of these seeds, but chance decides which retry gets a place
}

// tolerated returns how many of n incidents may break a property: the known share, and three standard deviations for
// the choice of the seeds.
func tolerated(property string, n int) int {
	share := missed[property]
	expected := share * float64(n)
	return int(math.Ceil(expected + 3*math.Sqrt(expected*(1-share))))
}

// verdicts counts the incidents that break each property. -v lists them.
type verdicts struct {
	*testing.T

	judged, broken map[string]int

	observed *observed // the current incident
	misses   bool      // it has broken a property
}

func (v *verdicts) check(property string, holds bool, format string, args ...any) {
	v.judged[property]++
	if !holds {
		v.broken[property]++
		v.misses = true
		v.Logf("%s: %s: %s", property, v.observed.incident, fmt.Sprintf(format, args...))
	}
}

// blocks reports whether only the troubled messages are held up, and occupy the pool meanwhile.
func (c incident) blocks() bool { return c.trouble != "lost" && c.trouble != "stall" }

// judgePages checks the application's own requests. Only an application that cancels lets a router free its pool.
func (v *verdicts) judgePages() {
	o := v.observed
	v.check("1 handler_calls bounds the open requests", o.mostOpen <= o.calls*o.routers, "%d were open", o.mostOpen)

	switch {
	case !o.blocks():
	case !o.cancels && 3*o.messages < o.pool && !o.plain && !o.hopeless():
		v.check("1 a few messages leave workers free", o.slow == 0, "a page took %s", o.slowestPage)
	case !o.cancels || o.pool <= o.routers: // each router keeps at least one late call
	case o.plain:
		v.check("1 plain pushes give the pool back", o.slowestPage <= 20*second, "a page took %s", o.slowestPage)
	default:
		v.check("1 the pool is never exhausted for long", o.slowestPage <= 10*second, "a page took %s", o.slowestPage)
	}
}

// judgeOthers checks the pushes of the users who meet no trouble, where the application could serve them.
func (v *verdicts) judgeOthers() {
	o := v.observed
	hasRoom := o.cancels || o.pool == 1000
	if !o.blocks() || !hasRoom || o.others == 0 || o.calls == 1 {
		return
	}

	switch {
	case o.messages < o.calls:
		v.check("1 fewer messages than places fail no other push", o.othersFailed == 0, "%d failed", o.othersFailed)
	case o.oneUser:
		v.check("1 one user shuts nobody out", o.lockOut <= 10*second, "all pushes failed for %s", o.lockOut)
	case !o.plain:
		v.check("1 blocked messages shut nobody out", o.lockOut <= 10*second, "all pushes failed for %s", o.lockOut)
	}
}

// judgeMessages checks the messages that meet the trouble.
func (v *verdicts) judgeMessages() {
	o := v.observed
	if o.trouble == "stall" {
		v.judgeStall()
	}
	if o.hasInnocent() {
		v.check("2 stuck messages let a slow one arrive", o.published[numbered(innocent, 0)] == 1, "it did not")
	}

	if o.plain {
		v.judgePlainPushes()
		return
	}
	v.judgeArrivals()
	v.judgeRetries()
}

// judgeStall checks the messages of all users, because a stall holds up all of them.
func (v *verdicts) judgeStall() {
	o, lost := v.observed, 0
	for message := range o.stored {
		lost += oneIf(o.published[message] == 0)
	}
	v.check("2 a stall loses no stored message", lost == 0, "%d of %d were not broadcast", lost, len(o.stored))
}

func (v *verdicts) judgePlainPushes() {
	o := v.observed
	var lost, overtaken int
	for user := range o.messages {
		first, isStored := o.stored[numbered(user, 0)]
		lost += oneIf(isStored && o.published[numbered(user, 0)] == 0)

		next, followed := o.stored[numbered(user, 1)]
		overtaken += oneIf(isStored && followed && next < first)
	}

	v.check("2 a channel's pushes are stored in order", overtaken == 0, "%d were overtaken", overtaken)
	if o.trouble == "slow" && !o.hopeless() {
		v.check("2 slow plain pushes are broadcast", lost == 0, "%d were only stored", lost)
	}
}

func (v *verdicts) judgeArrivals() {
	o := v.observed
	var missing, twice int
	var failures error
	var longest time.Duration // from a message's last lost request until it is stored
	for user := range o.messages {
		message := numbered(user, 0)
		err, ended := o.sent[message]
		missing += oneIf(!ended)
		twice += oneIf(o.published[message] > 1)
		failures = errors.Join(failures, err)

		for _, r := range slices.Backward(o.requests[message]) {
			if r.arrived < troubleBegins+o.lasts && !r.refused {
				longest = max(longest, o.stored[message]-r.arrived)
				break
			}
		}
	}

	// The work must fit into a third of the ten minutes.
	if !o.hopeless() && time.Duration(o.messages/o.calls+1)*o.lasts < 200*second {
		v.check("2 a message arrives", missing == 0, "%d did not", missing)
	}
	if o.trouble == "lost" {
		v.check("2 a lost request costs at most 75 s", missing == 0 && longest <= 75*second, "it cost %s", longest)
	}
	v.check("2 it arrives once", twice == 0, "%d came twice", twice)
	v.check("2 a late failure is not final", failures == nil, "%v", failures)
}

func (v *verdicts) judgeRetries() {
	o := v.observed
	var hurried, early, long int
	for user := range o.messages {
		calls := o.requests[numbered(user, 0)]
		for i, r := range calls {
			hurried += oneIf(i >= 10 && r.arrived-calls[i-10].arrived < 5*second)
			wasAsked := i > 0 && calls[i-1].refused && o.duplicate == codes.ResourceExhausted
			early += oneIf(wasAsked && r.arrived-calls[i-1].arrived < askedPause)
			long += oneIf(i < 2 && r.closed-r.arrived >= time.Minute)
		}
	}

	v.check("3 retries have pauses", hurried == 0, "%d calls had none", hurried)
	v.check("3 retries obey Retry-After", early == 0, "%d calls came early", early)
	v.check("3 the first calls end within a minute", long == 0, "%d did not", long)
}
