package ownership

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// endsAfter returns the seconds at which any router ends its epochs. The steps of a second are separated by spaces:
// "!x" loses the host of x, "kx" lets x crash, "-x" stops it, and "+x" starts it.
func endsAfter(ids string, script map[int]string) []int {
	f := newFleet(ids)
	routers := slices.Clone(f.routers)
	for _, second := range slices.Sorted(maps.Keys(script)) {
		f.runUntil(second)
		for step := range strings.FieldsSeq(script[second]) {
			switch id := step[1:]; step[0] {
			case '!':
				f.loseHost(id)
			case 'k':
				f.crash(id)
			case '-':
				f.stop(id)
			case '+':
				routers = append(routers, f.start(id))
			}
		}
	}
	f.runUntil(2000)
	var ends []int
	for _, r := range routers {
		ends = append(ends, r.ends...)
	}
	slices.Sort(ends)
	return slices.Compact(ends)
}

func TestSurvivorsCarryOnAnAbsence(t *testing.T) {
	type script = map[int]string
	const roll = "-a +a2 -b +b2"
	for _, c := range []struct {
		name, fleet string
		script      script
		want        []int
	}{
		{"nobody restarts", "a b x", script{10: "!x"}, []int{40, 130, 490}},
		{"all restart", "a b x", script{10: "!x", 60: roll}, []int{40, 130, 490}},
		{"with the same ids", "a b x", script{10: "!x", 60: "-a +a -b +b"}, []int{40, 130, 490}},
		{"directly after the loss", "a b x", script{10: "!x", 11: roll}, []int{40, 130, 490}},
		{"two at a time", "a b c x", script{10: "!x", 60: "-a -b +a +b -c +c"}, []int{40, 130, 490}},
		{"after the last time", "a b x", script{10: "!x", 600: roll}, []int{40, 130, 490}},
		{"and the host reboots", "a b x", script{10: "!x", 20: roll, 30: "+x"}, []int{30}},
		{"much later", "a b x", script{10: "!x", 600: roll, 900: "+x", 950: "-x +x"}, []int{40, 130, 490, 900}},
		{"and it is replaced", "a b x", script{10: "!x", 20: roll, 30: "+y"}, []int{30}},
		{"it reboots during a restart", "a b x", script{10: "!x", 20: "-a", 25: "+x", 30: "+a"}, []int{25}},
		{"it is replaced during a restart", "a b x", script{10: "!x", 20: "-a", 25: "+y", 30: "+a"}, []int{30}},
		{"one of two is replaced", "a b x y", script{10: "!x !y", 20: "+z", 30: roll}, []int{20, 40, 130, 490}},
		{"the new router starts first", "a b x", script{10: "!x", 20: "+a2 -a", 30: "+b2 -b"}, []int{20}},
		{"a survivor crashes", "a b x", script{10: "!x", 20: "ka", 25: "+a"}, []int{25, 50, 140, 500}},
		{"much later", "a b x", script{10: "!x", 900: "ka", 905: "+a"}, []int{40, 130, 490, 905}},
		{"a survivor is of 0.6.0", "a B x", script{10: "!x", 20: "-a"}, []int{20, 40, 130, 490}},
		{"a rollback to 0.6.0", "a b x", script{10: "!x", 20: "-a", 25: "+A"}, []int{25, 40, 130, 490}},
		{"only a router was lost", "a b x", script{10: "kx", 20: roll, 30: "+x"}, nil},
	} {
		if got := endsAfter(c.fleet, c.script); !slices.Equal(got, c.want) {
			t.Errorf("%s, %v: the epochs end at the seconds %v, want %v", c.name, c.script, got, c.want)
		}
	}
}

func TestHistoriesDoNotMoveToARouterThatWouldNotEndThem(t *testing.T) {
	for name, c := range map[string]struct {
		change func(f *fleet, successor *router)
		want   []int
	}{
		"it awaits the same router": {func(*fleet, *router) {}, []int{30, 120}},
		"it saw no edge vanish": {func(_ *fleet, r *router) {
			r.absence.mayServe = false
		}, []int{30, 120, 470}},
		"its last time has passed": {func(_ *fleet, r *router) {
			r.absence.latestLoss = r.absence.latestLoss.Add(-time.Minute)
		}, []int{30, 120, 470}},
	} {
		f := newFleet("a b x")
		f.loseHost("x")
		f.runUntil(460)
		leaving := f.get("a")
		c.change(f, f.get("b"))
		f.runUntil(470)
		f.stop("a")
		if !slices.Equal(leaving.ends, c.want) {
			t.Errorf("%s: the epochs end at the seconds %v, want %v", name, leaving.ends, c.want)
		}
	}
}

func TestNoticeSaysWhenTheEpochsEndNext(t *testing.T) {
	f := newFleet("a b x")
	f.loseHost("x")
	for _, c := range []struct {
		second, next int // next is 0 for none
		routers      string
		ends         uint64
	}{{1, 0, "", 0}, {10, 30, "x", 0}, {30, 120, "x", 1}, {200, 480, "x", 2}, {600, 0, "x", 3}} {
		f.runUntil(c.second)
		got, next := f.get("a").absence.Notice(f.now), time.Time{}
		if c.next > 0 {
			next = start.Add(time.Duration(c.next) * time.Second)
		}
		if strings.Join(got.Routers, " ") != c.routers || !got.Next.Equal(next) || got.Ends != c.ends {
			t.Errorf("second %d: got %+v, want %+v", c.second, got, c)
		}
	}
}

func TestNewRouterAnnouncesAnAbsenceBeforeItIsReady(t *testing.T) {
	f := newFleet("a b x")
	if !f.join("c").absence.Announced(f.now) {
		t.Error("it waits without an absence")
	}
	f.loseHost("x")
	absence := f.join("d").absence
	if absence.Announced(f.now) || !absence.Announced(f.now.Add(reportTime)) {
		t.Errorf("it waits from %v, want %v from now", absence.reportedAt, reportTime)
	}
}
