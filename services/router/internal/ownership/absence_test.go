package ownership

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// script has the steps of each second, separated by spaces. A step is a sign and the id of a router:
//
//	+x starts     =x starts at the address of the first x   -x stops as planned     kx crashes
//	~x is cut off, and its links time out                   !x the same, together with an edge
//	<x returns    hx an edge hears the first x as a rival   ox is confirmed as off  e. an edge is lost
type script map[int]string

// play runs a script until a second, and returns the seconds at which any router that is not cut off has run a round.
func (f *fleet) play(t *testing.T, s script, until int) (rounds []int) {
	t.Helper()
	all := slices.Clone(f.routers)
	first := func(id string) *router {
		return all[slices.IndexFunc(all, func(r *router) bool { return r.GetId() == id })]
	}

	for _, second := range slices.Sorted(maps.Keys(s)) {
		f.runUntil(second)
		for step := range strings.FieldsSeq(s[second]) {
			switch id := step[1:]; step[0] {
			case '+':
				all = append(all, f.start(id))
			case '=':
				r := f.joinAt(id, first(id).GetAddress())
				f.become(r, meshv1.State_STATE_READY)
				all = append(all, r)
			case '-':
				f.stop(id)
			case 'k':
				f.crash(id)
			case '!':
				f.loseEdge()
				f.move(f.get(id), true)
			case '~', '<':
				f.move(f.get(id), step[0] == '~')
			case 'e':
				f.loseEdge()
			case 'h':
				f.routers[0].absence.Heard(first(id).Member, f.now)
			case 'o':
				if _, _, err := f.routers[0].absence.ConfirmOff([]string{id}, id == "*", f.now); err != nil {
					t.Error(err)
				}
			}
			f.update()
		}
	}

	f.runUntil(until)
	for _, r := range all {
		rounds = append(rounds, r.ends...)
	}
	slices.Sort(rounds)
	return slices.Compact(rounds)
}

type roundsCase struct {
	name, fleet string
	script      script
	want        []int // seconds, up to 2,000
}

func checkRounds(t *testing.T, cases []roundsCase) {
	t.Helper()
	for _, c := range cases {
		if got := newFleet(c.fleet).play(t, c.script, 2000); !slices.Equal(got, c.want) {
			t.Errorf("%s, %v: the rounds are at the seconds %v, want %v", c.name, c.script, got, c.want)
		}
	}
}

func TestOrdinaryFailuresStartNoRounds(t *testing.T) {
	checkRounds(t, []roundsCase{
		{"a planned stop", "a b x", script{10: "e. -x"}, nil},
		{"a crash", "a b x", script{10: "kx"}, nil},
		{"of one of two routers", "a x", script{10: "kx"}, nil},
		{"of two of five", "a b c x y", script{10: "kx ky"}, nil},
		{"a crash and a restart", "a b x", script{10: "kx", 12: "=x"}, nil},
		{"a crash loop at new addresses", "a x", script{10: "kx", 12: "+x", 15: "kx", 17: "+x", 20: "kx"}, nil},
		{"the loss of an edge much later", "a b x", script{10: "kx", 45: "e."}, nil},
		{"a short pause", "a b x", script{10: "~x", 20: "<x"}, nil},
		{"a short partition", "a b x", script{10: "!x", 39: "<x"}, nil},
		{"a crash after a broken link", "a b x", script{10: "~x", 11: "<x", 12: "kx"}, nil},
		{"a view that differs for a moment", "a b x", script{10: "hx", 11: "-x"}, nil},
		{"a pause in a large fleet", "a b c d e f g h i j k x", script{10: "~x", 20: "<x"}, nil},
	})
}

func TestAbsenceEndsHistories(t *testing.T) {
	endless := []int{40, 130, 490, 1930}
	checkRounds(t, []roundsCase{
		{"a host stays away", "a b x", script{10: "!x"}, endless},
		{"a router falls silent", "a b x", script{10: "~x"}, endless},
		{"its link is closed, and an edge is lost", "a b x", script{10: "kx", 30: "e."}, endless},
		{"its link is closed, and an edge hears it", "a b x", script{10: "kx", 12: "hx"}, endless},
		{"a majority closes its links", "a x y", script{10: "kx ky"}, endless},
		{"two hosts are lost at nearly the same time", "a b c x y", script{10: "!x", 13: "!y"}, endless},
		{"it is replaced", "a b x", script{10: "!x", 60: "+y"}, []int{40, 60, 130, 490, 1930}},
		{"by a router with its id", "a b x", script{10: "!x", 60: "+x"}, []int{40, 60, 130, 490, 1930}},
		{"it crashes as soon as it is back", "a b x", script{10: "!x", 20: "<x", 21: "kx"}, endless},
		{"a crash in a partition", "a b c x y", script{10: "!x", 20: "ky", 25: "kx =x"}, []int{25, 50, 140, 500, 1940}},
		{"a loss postpones no round", "a b x y", script{10: "!x", 120: "!y"}, []int{40, 130, 150, 240, 600}},
		{"a short pause moves no round", "a b x y", script{10: "!x kx", 200: "~y", 210: "<y"}, endless},
	})
}

func TestOnlyFactsEndAnAbsence(t *testing.T) {
	checkRounds(t, []roundsCase{
		{"it returns", "a b x", script{10: "!x", 60: "<x"}, []int{40, 60}},
		{"after its replacement", "a b x", script{10: "!x", 60: "+y", 600: "<x"}, []int{40, 60, 130, 490, 600}},
		{"it reboots at its address", "a b x", script{10: "!x", 20: "kx =x"}, []int{20}},
		{"a majority restarts at its addresses", "a x y", script{10: "kx ky", 15: "=x =y"}, []int{15}},
		{"an operator confirms it", "a b x", script{10: "!x", 60: "ox"}, []int{40, 60}},
		{"for only one of two", "a b x y", script{10: "!x !y", 60: "ox"}, []int{40, 60, 130, 490, 1930}},
		{"for all", "a b x y", script{10: "!x !y", 60: "o*"}, []int{40, 60}},
		{"wrongly", "a b x", script{10: "!x", 20: "ox", 30: "<x", 1500: "!x"}, []int{20, 1530, 1620, 1980}},
		{"a peer that was away has missed that", "a b c x", script{10: "!x", 15: "kx ~c", 20: "ox", 25: "<c"}, []int{20, 25}},
		{"it has missed a planned stop", "a b x", script{10: "~x", 15: "-b", 20: "<x"}, []int{20}},
	})
}

func TestSurvivorsCarryOnAnAbsence(t *testing.T) {
	const roll = "-a +a2 -b +b2"
	endless := []int{40, 130, 490, 1930}
	checkRounds(t, []roundsCase{
		{"all restart", "a b x", script{10: "!x", 60: roll}, endless},
		{"with the same ids", "a b x", script{10: "!x", 60: "-a +a -b +b"}, endless},
		{"directly after the loss", "a b x", script{10: "!x", 11: roll}, endless},
		{"two at a time", "a b c x", script{10: "!x", 60: "-a -b +a +b -c +c"}, endless},
		{"all crash in turn", "a b c x", script{10: "!x", 50: "ka +a", 90: "kb +b", 140: "kc +c"}, endless},
		{"after the replacement", "a b x", script{10: "!x", 20: "+y", 60: roll + " -y +y2"}, slices.Insert(endless, 0, 20)},
		{"and the host reboots", "a b x", script{10: "!x", 20: roll, 30: "kx =x"}, []int{30}},
		{"only a router has crashed", "a b x", script{10: "kx", 20: roll, 30: "+x"}, nil},
	})
}

// loseHosts loses a host at fixed intervals, and replaces it after 90 s. It returns the number of rounds.
func (f *fleet) loseHosts(every, total time.Duration) int {
	end := start.Add(total)
	for n := 0; f.now.Before(end); n++ {
		lost, lostAt, next := f.routers[len(f.routers)-1], f.now, f.now.Add(every)
		f.loseEdge()
		f.move(lost, true)
		f.crash(lost.GetId())
		f.runUntil(f.second() + 90)
		f.start(fmt.Sprint("x", n+1))
		for f.now.Before(next) {
			f.now = f.now.Add(min(f.now.Sub(lostAt)/10, next.Sub(f.now)))
			f.update()
		}
	}
	return len(f.routers[0].ends)
}

// The manual states these numbers.
func TestPriceOfLostHosts(t *testing.T) {
	const day = 24 * time.Hour
	if rounds := newFleet("a b x0").loseHosts(30*day, 30*day); rounds != 10 {
		t.Errorf("one loss causes %d rounds in a month, want 10", rounds)
	}
	if rounds := newFleet("a b x0").loseHosts(day, 12*day); rounds != 7*12 {
		t.Errorf("daily losses cause %d rounds in 12 days, want 7 a day", rounds)
	}
}

func TestOldAbsencesAreMergedAndStillCauseRounds(t *testing.T) {
	f := newFleet("a b x0")
	f.loseHosts(10*time.Minute, 200*time.Minute)
	f.start("new")
	a := f.get("new").absence

	n := a.Notice(f.now)
	if len(n.Routers) != maxReplaced || n.Routers[0] != EarlierRouters || len(n.Awaited) > 0 {
		t.Fatalf("got %+v, want the latest routers and the merged ones, all replaced", n)
	}

	for _, all := range []bool{false, true} {
		_, remaining, err := a.ConfirmOff(n.Routers[1:], all, f.now)
		f.runUntil(f.second() + 1)
		for _, r := range f.routers {
			if next := r.absence.nextRound(); err != nil || next.IsZero() != all || (len(remaining) == 0) != all {
				t.Errorf("all is %t: %s has its next round at %v, and %q remain; %v", all, r.GetId(), next, remaining, err)
			}
		}
	}
}

func TestRouterThatRunsCannotBeConfirmedAsOff(t *testing.T) {
	f := newFleet("a b x")
	f.play(t, script{10: "!x", 20: "hx"}, 21)
	a := f.get("a").absence
	if _, _, err := a.ConfirmOff([]string{"x"}, false, f.now); err == nil {
		t.Error("the statement was accepted while an edge hears the router")
	}

	f.runUntil(25)
	for range 2 {
		confirmed, _, err := a.ConfirmOff([]string{"x", "b", "unknown"}, false, f.now)
		f.update()
		if !slices.Equal(confirmed, []string{"x"}) || err != nil {
			t.Errorf("got %q and %v, want only x", confirmed, err)
		}
	}
}

func TestNameOfARouterProvesNoExit(t *testing.T) {
	f := newFleet("a b")
	f.become(f.joinAt("x", "router-2.example:5000"), meshv1.State_STATE_READY)
	if got := f.play(t, script{10: "!x", 20: "=x"}, 200); !slices.Equal(got, []int{20, 40, 130}) {
		t.Errorf("the rounds are at the seconds %v, want them to go on", got)
	}
}

func TestNoticeSaysWhenTheEpochsEndNext(t *testing.T) {
	f := newFleet("a b x")
	f.play(t, script{0: "!x"}, 0)
	for _, c := range []struct {
		second, next     int
		routers, awaited string
		rounds           uint64
	}{{1, 30, "", "", 0}, {10, 30, "x", "x", 0}, {30, 120, "x", "x", 1}, {600, 1920, "x", "", 3}} {
		f.runUntil(c.second)
		a := f.get("a").absence
		got := a.Notice(f.now)
		named := strings.Join(got.Routers, " ") == c.routers && strings.Join(got.Awaited, " ") == c.awaited
		if !named || got.Next.Sub(start) != time.Duration(c.next)*time.Second || got.Last.Count != c.rounds {
			t.Errorf("second %d: got %+v, want %+v", c.second, got, c)
		}
		if waits := len(a.Rivals()) > 0; waits != (c.second < 480) {
			t.Errorf("second %d: erasures wait: %t", c.second, waits)
		}
	}
}

func TestNoticeHasTheAddressOfTheAbsentProcess(t *testing.T) {
	f := newFleet("a b x")
	lost := f.get("x").GetAddress()
	f.play(t, script{10: "!x"}, 20)
	f.become(f.joinAt("x", "10.9.9.9:5000"), meshv1.State_STATE_READY)
	f.runUntil(30)

	n := f.get("a").absence.Notice(f.now)
	if got := n.Describe(n.Routers); got != "x at "+lost {
		t.Errorf("got %q, want x at %s", got, lost)
	}
}

func TestRouterIsOffUntilItsIDRunsAgain(t *testing.T) {
	for _, c := range []struct {
		name   string
		script script
		want   []string
	}{
		{"absent", script{10: "!x"}, nil},
		{"confirmed", script{10: "!x", 20: "ox"}, []string{"x"}},
		{"all confirmed", script{10: "!x", 20: "o*"}, []string{"x"}},
		{"a crash is confirmed", script{10: "kx", 20: "ox"}, []string{"x"}},
		{"its successor crashes", script{10: "kx", 20: "ox", 30: "+x", 40: "kx"}, nil},
	} {
		f := newFleet("a b x")
		f.play(t, c.script, 100)
		for _, id := range []string{"a", "b"} {
			if got := f.get(id).absence.Notice(f.now).Off; !slices.Equal(got, c.want) {
				t.Errorf("%s: %s reports %q as off, want %q", c.name, id, got, c.want)
			}
		}
	}
}
