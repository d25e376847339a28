package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// job is a command that waits for its result, while the operator goes on working.
type job struct {
	line     string
	from, to string // the groups between which it moves clients
	share    int    // the most clients that it may move, if it is a canary
	then     func(succeeded bool)

	host      string
	interrupt context.CancelFunc
	done      chan struct{}

	began, stored time.Time
	stopped       time.Time // when the operator has interrupted or killed it
	before        []visitor
	calm          bool // the fleet was healthy and at rest when it began

	mu       sync.Mutex // guards the fields below
	out      strings.Builder
	wentBack time.Time // when a canary said so

	// Set before done is closed.
	ended     time.Time
	succeeded bool
	after     []visitor
	arrivals  map[string]time.Time
}

// order is a command that may have changed the rollout.
type order struct {
	line         string
	began, ended time.Time
	succeeded    bool
}

func (j *job) Write(text []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.wentBack.IsZero() && strings.Contains(string(text), "The clients go back") {
		j.wentBack = time.Now()
	}
	return j.out.Write(text)
}

func (j *job) output() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.out.String()
}

func (j *job) isCanary() bool { return strings.Contains(j.line, "--canary") }
func (j *job) isAbort() bool  { return strings.Contains(j.line, "abort") }

// showsProgress reports whether the command has printed the progress of its rollout, and so has stored it.
func (j *job) showsProgress() bool {
	signs := []string{" to " + j.to + " [", "connections left", "The canary moves", "for the planner"}
	return slices.ContainsFunc(signs, func(sign string) bool { return strings.Contains(j.output(), sign) })
}

func (j *job) hasEnded() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

// pipeline runs the commands of the manual's script one after the other. An empty share runs only a plain rollout.
func (o *operator) pipeline(to, share string) {
	from := otherColor(to)
	rollout := fmt.Sprintf("rollout --from %s --to %s", from, to)
	goBack := func(succeeded bool) {
		if !succeeded {
			o.begin("rollout abort --back-to "+from, from, nil)
		}
	}
	if share == "" {
		o.begin(rollout, to, goBack)
		return
	}

	var canary *job
	step := func(next func()) func(bool) {
		return func(succeeded bool) {
			if succeeded && o.meddle != nil {
				o.meddle()
			}
			if succeeded {
				next()
			}
			goBack(succeeded)
		}
	}
	retire := func() {
		retired := o.command("rollout retire " + from)
		if retired && o.abortedSince(canary) {
			o.fail("the script removes %s, although an operator has aborted its rollout", from)
		}
		goBack(retired)
	}
	proceed := func() {
		wasAborted := o.abortedSince(canary)
		if o.begin(rollout+" --continue", to, step(retire)).showsProgress() && wasAborted {
			o.fail("the script moves the clients to %s, although an operator has aborted its rollout", to)
		}
	}
	canary = o.begin(rollout+" --canary "+share, to, step(proceed))
}

// begin starts a job that moves clients to a group. It returns when the job has stored its rollout, or has given up.
func (o *operator) begin(line, to string, then func(succeeded bool)) *job {
	ctx, cancel := context.WithCancel(o.t.Context())
	j := &job{
		line: line, from: otherColor(to), to: to, then: then,
		host: fmt.Sprint("10.8.1.", len(o.orders)), interrupt: cancel, done: make(chan struct{}),
		began: time.Now(), before: o.visitors.now(), calm: o.expects.atRest(),
	}
	followsPause := len(o.orders) > 0 && o.orders[len(o.orders)-1].line == "rollout pause"
	if followsPause && strings.Contains(line, "--continue") {
		j.calm = false // it waits for a resume
	}
	if _, share, found := strings.Cut(line, "--canary "); found {
		fmt.Sscanf(share, "%d", &j.share)
		if strings.HasSuffix(share, "%") {
			j.share = (j.share*o.mostClients + 99) / 100
		}
	}
	o.note("skein %s begins", line)

	args := append(strings.Fields(line), "--presence", o.presenceAddress())
	go func() {
		defer close(j.done)
		j.succeeded = o.main(ctx, j.host, args, j) == 0
		j.ended, j.after = time.Now(), o.visitors.now()
		o.visitors.change(func() { j.arrivals = maps.Clone(o.visitors.arrivals) })
	}()
	o.jobs = append(o.jobs, j)

	for tenths := 1; !j.hasEnded() && !j.showsProgress(); tenths++ {
		time.Sleep(100 * time.Millisecond) // virtual time
		if tenths%10 == 0 {
			o.checkEdges()
		}
	}

	j.stored = time.Now()
	stored := j.showsProgress()
	o.follow(order{line, j.began, j.stored, stored}, j.output())
	if stored && j.isCanary() {
		o.canary, o.canaryMoves = j, 0
	}
	return j
}

// stop sends SIGINT to a job, or kills it.
func (o *operator) stop(j *job, kill bool) {
	o.note("stop skein %s; kill: %v", j.line, kill)
	if kill {
		o.network.unplug(j.host, true)
	}
	j.stopped, j.then = time.Now(), nil
	j.interrupt()
}

// await waits until all jobs have ended, or the time is over.
func (o *operator) await(seconds int) {
	for ; seconds > 0 && len(o.jobs) > 0; seconds-- {
		o.wait(1)
	}
}

func (o *operator) endJobs() {
	for _, j := range o.jobs {
		j.interrupt()
		<-j.done
	}
}

// reap judges the jobs that have ended, and continues their pipelines.
func (o *operator) reap() {
	for _, j := range slices.Clone(o.jobs) {
		if !j.hasEnded() {
			if o.undisturbed(j) && time.Since(j.began) > 2*aMinute {
				o.fail("skein %s does not end:\n%s", j.line, j.output())
			}
			continue
		}

		o.jobs = slices.DeleteFunc(o.jobs, func(other *job) bool { return other == j })
		j.interrupt()
		lines := strings.Split(strings.TrimSpace(j.output()), "\n")
		o.note("skein %s has ended; success: %v: %s", j.line, j.succeeded, lines[max(0, len(lines)-4):])

		judge := o.judgeFailure
		if j.succeeded {
			judge = o.judgeSuccess
		}
		if problem := cmp.Or(o.judgeStart(j), judge(j)); problem != "" {
			o.fail("skein %s %s", j.line, problem)
		}
		if j.then != nil {
			j.then(j.succeeded)
		}
	}
}
