package pool

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

func dots(n int) string { return strings.Repeat(".", n) }

func TestWhichCallsWaitAfterAPause(t *testing.T) {
	silent, multiplexed := app{keeps: time.Minute}, app{keeps: never, http2: true}
	overstating := app{keeps: 6 * second, states: "timeout=60"}
	for name, c := range map[string]struct {
		app       app
		pause     time.Duration
		calm      string // the calls of a router that has just started
		afterBusy string // and of one that has had steady calls for 4 s
	}{
		"HTTP/2":                    {multiplexed, 3 * second, "W" + dots(30), dots(30)},
		"HTTP/2, long pauses":       {multiplexed, 45 * second, "W.....", "....."},
		"HTTP/2, too long":          {multiplexed, time.Minute, "WWW", "WWW"},
		"states 60 s":               {stating(time.Minute), 3 * second, "WW" + dots(17) + "W..", dots(17) + "W."},
		"states 60 s, long pauses":  {stating(time.Minute), 20 * second, "WW..W..W", "..W..W"},
		"states 8 s":                {stating(8 * second), 3 * second, "WW......", "......"},
		"states 8 s, too close":     {stating(8 * second), 4500 * time.Millisecond, "WWWWW", "WWWW"},
		"states 5 s":                {stating(5 * second), 1600 * time.Millisecond, "WWWWW", "WWWW"},
		"states 2 s":                {stating(2 * second), 1600 * time.Millisecond, "WWWWW", "WWWW"},
		"states 60 s and keeps 6 s": {overstating, 2 * second, "WW.WW......", ".W......"},
		"states nothing":            {silent, 3 * second, "WWWWW", "WWWW"},
	} {
		t.Run(name, func(t *testing.T) {
			withEachClient(t, func(t *testing.T, start func(...app) *site) {
				expect(t, "calm", start(c.app).pushes(len(c.calm), c.pause), c.calm)

				s := start(c.app)
				s.pushes(10, 300*time.Millisecond)
				expect(t, "after steady calls", s.pushes(len(c.afterBusy), c.pause), c.afterBusy)
			})
		})
	}
}

// The first server shows a long time, and then the balancer chooses one with a short time. Pushes are aimed at that.
func TestProofOfOneServerSaysNothingAboutAnother(t *testing.T) {
	for name, apps := range map[string][]app{
		"silent": {{keeps: never}, {keeps: 4 * second}},
		"stated": {stating(75 * second), stating(4 * second)},
		"both":   {stating(75 * second), {keeps: 4 * second}},
		"HTTP/2": {{keeps: never, http2: true}, {keeps: 4 * second, http2: true}},
	} {
		t.Run(name, func(t *testing.T) {
			withEachClient(t, func(_ *testing.T, start func(...app) *site) {
				s := start(apps...)
				s.choose = func(int) int { return 0 }
				s.pushes(200, 300*time.Millisecond)

				s.locked(func() { s.choose = func(int) int { return 1 } })
				s.pushes(30, 300*time.Millisecond)
				s.pushes(10, 4*second-s.roundTrip/2)
			})
		})
	}
}

func TestRestartEndsTheProof(t *testing.T) {
	withEachClient(t, func(_ *testing.T, start func(...app) *site) {
		for _, quiet := range []time.Duration{0, 2 * second, 30 * second, 54 * second, 2 * time.Minute} {
			s := start(stating(time.Minute))
			s.pushes(20, 3*second)
			time.Sleep(quiet) // virtual time

			s.restart(app{keeps: 4 * second, states: "timeout=60"})
			s.pushes(10, 4*second-s.roundTrip/2)
		}
	})
}

func TestFewConnectionsStayAndNoneForAMinute(t *testing.T) {
	withEachClient(t, func(t *testing.T, start func(...app) *site) {
		for _, a := range []app{stating(time.Hour), {keeps: never, http2: true}} {
			s := start(a)
			s.pushes(10, 300*time.Millisecond)
			var burst sync.WaitGroup
			for range 30 {
				burst.Go(func() { s.call(second) })
			}
			burst.Wait()
			opened := s.count(all)

			time.Sleep(2 * second) // virtual time
			if kept := s.count(open); kept > maxWarm+1 || kept < 2 {
				t.Errorf("%+v: %d connections have stayed, want a witness and 1 to %d others", a, kept, maxWarm)
			}
			time.Sleep(55 * second) // virtual time
			expect(t, "open connections after 57 s", s.count(open), 0)
			time.Sleep(time.Hour) // virtual time
			expect(t, "connections without calls", s.count(all)-opened, 0)
		}
	})
}

// These are the defaults of Node and Apache, and of the servers that state nothing.
func TestNothingStaysOpenThatNoCallCouldUse(t *testing.T) {
	withEachClient(t, func(t *testing.T, start func(...app) *site) {
		for _, a := range []app{stating(5 * second), {keeps: never}} {
			s := start(a)
			s.pushes(50, 300*time.Millisecond)
			time.Sleep(2 * second) // virtual time
			expect(t, "open connections", s.count(open), 0)
		}
	})
}

func TestFirstBurstOfHTTP2GetsOneSpare(t *testing.T) {
	withEachClient(t, func(t *testing.T, start func(...app) *site) {
		s := start(app{keeps: never, http2: true})
		var burst sync.WaitGroup
		for range 30 {
			burst.Go(func() { s.call(0) })
		}
		burst.Wait()
		opened := s.count(all)

		time.Sleep(3 * second) // virtual time
		expect(t, "connections that were opened afterwards", s.count(all)-opened, 1)
		expect(t, "open connections", s.count(open), 2)
		expect(t, "the next push", s.pushes(1, 0), ".")
	})
}

func TestFewConnectionsStayIfCallsEndOneByOne(t *testing.T) {
	withEachClient(t, func(t *testing.T, start func(...app) *site) {
		s := start(stating(time.Minute))
		s.pushes(10, 300*time.Millisecond)
		var burst sync.WaitGroup
		for range 8 {
			burst.Go(func() { s.call(second) })
		}
		burst.Wait()

		for n := range 8 {
			burst.Go(func() { s.call(time.Duration(n+1) * second / 2) })
		}
		burst.Wait()
		time.Sleep(2 * second) // virtual time
		expect(t, "open connections", s.count(open), maxWarm+1)
	})
}

// The backend may have only as many workers as the pool has ever used, and give one to each connection.
func TestPauseLeavesAPlaceForOtherRequests(t *testing.T) {
	for name, c := range map[string]struct{ burst, calls, open int }{
		"three places":        {burst: 2, calls: 64, open: 2},
		"four places":         {burst: 3, calls: 64, open: 3},
		"five places":         {burst: 4, calls: 64, open: 4},
		"many places":         {burst: 9, calls: 64, open: maxWarm + 1},
		"a limit of one call": {burst: 9, calls: 1, open: 0},
		"a limit of two":      {burst: 9, calls: 2, open: 0},
		"a limit of three":    {burst: 9, calls: 3, open: 2},
	} {
		t.Run(name, func(t *testing.T) {
			withEachClient(t, func(t *testing.T, start func(...app) *site) {
				s := start(stating(time.Minute))
				s.pool.cfg.Calls = func() int { return c.calls }
				s.pushes(5, 3*second) // the elder takes one place

				var burst sync.WaitGroup
				for range c.burst {
					burst.Go(func() { s.call(second / 10) })
				}
				burst.Wait()

				time.Sleep(2 * second) // virtual time
				expect(t, "open connections", s.count(open), c.open)
				expect(t, "the next push has waited", s.call(0).waited, c.open == 0)
			})
		})
	}
}

// Each idle connection holds a thread of Puma for a moment.
func TestBurstLeavesOneConnectionIfNewOnesAreCheap(t *testing.T) {
	const calls = 8
	silent := app{keeps: never}
	for name, c := range map[string]struct {
		apps  []app         // the last one gets the calls; HTTP/2 beside it turns on TLS, whose handshake takes time
		apart time.Duration // the ends of the calls
		open  int
	}{
		"a quick handshake":       {[]app{silent}, trimInterval, 1},
		"calls that end together": {[]app{silent}, 0, calls - 1},
		"a slow handshake":        {[]app{{http2: true}, silent}, trimInterval, calls},
		"a stated time":           {[]app{stating(5 * second)}, trimInterval, calls},
	} {
		t.Run(name, func(t *testing.T) {
			withEachClient(t, func(t *testing.T, start func(...app) *site) {
				s := start(c.apps...)
				s.choose = func(servers int) int { return servers - 1 }
				s.pushes(1, 0)
				time.Sleep(2 * second) // virtual time

				var burst sync.WaitGroup
				for n := range calls {
					burst.Go(func() { s.call(second/2 + time.Duration(n)*c.apart) })
				}
				burst.Wait()
				expect(t, "open connections", s.count(open), c.open)
				expect(t, "the next push", s.pushes(1, 0), ".")
			})
		})
	}
}

func TestClosesStopWhileTheyCannotKeepUp(t *testing.T) {
	for perSecond, want := range map[int]int{10: 10, 50: 50, 500: 50, 1000: 0, 5000: 0} {
		now := time.Unix(1e9, 0)
		pace := trims{decided: now}
		closes := 0
		for range perSecond {
			now = now.Add(second / time.Duration(perSecond))
			if pace.allow(now) {
				closes++
			}
		}
		expect(t, fmt.Sprint("closes of ", perSecond, " in a second"), closes, want)

		pace.allow(now.Add(second))
		expect(t, "a close after the load", pace.allow(now.Add(2*second)), true)
	}
}

func TestOnlyWarmConnectionsHaveQuickProbes(t *testing.T) {
	withEachClient(t, func(t *testing.T, start func(...app) *site) {
		for _, a := range []app{stating(time.Minute), {keeps: never, http2: true}} {
			s := start(a)
			s.pushes(5, 3*second)
			time.Sleep(2 * second) // virtual time
			expect(t, "warm connections without probes", s.count(func(l *link) bool { return open(l) && !l.probed }), 0)

			o := s.call(0)
			expect(t, "the call has waited", o.waited, false)
			s.locked(func() { expect(t, "probes during the call", o.link.probed, false) })
		}
	})
}

// A proxy answers the probes of TCP, although the machine behind it has vanished.
func TestOneUnansweredCallEndsAllWarmConnections(t *testing.T) {
	withEachClient(t, func(t *testing.T, start func(...app) *site) {
		for _, a := range []app{stating(time.Minute), {keeps: never, http2: true}} {
			s := start(a)
			s.pushes(10, 300*time.Millisecond)
			var calls sync.WaitGroup
			for range 3 {
				calls.Go(func() { s.call(second) })
			}
			calls.Wait()
			s.count(func(l *link) bool { l.silenced = true; return true })

			time.Sleep(3 * second) // virtual time
			calls.Go(func() { expect(t, "the first call has failed", s.call(0).err != nil, true) })
			s.pushes(3, 2*second)
			calls.Wait()
		}
	})
}

func TestStatementsAreRead(t *testing.T) {
	for text, want := range map[string]statement{
		"timeout=5":                    {timeout: 5 * second},
		"timeout=5, max=100":           {timeout: 5 * second, requests: 100},
		` MAX = 3 ,Timeout="20"`:       {timeout: 20 * second, requests: 3},
		"timeout=60|timeout=5":         {timeout: 5 * second},
		"timeout=0, max=0":             {},
		"timeout=-1":                   {},
		"timeout=1.5":                  {},
		"timeout=5s":                   {},
		"timeout=99999999999999999999": {},
		"300":                          {},
		"":                             {},
	} {
		got := statement{text: "timeout=7", timeout: 7 * second}
		got.read(http.Header{"Keep-Alive": strings.Split(text, "|")})
		got.text = ""
		expect(t, text, got, want)
	}
}

func FuzzStatementIsBounded(f *testing.F) {
	f.Add("timeout=2147483647, max=1")
	f.Fuzz(func(t *testing.T, text string) {
		var s statement
		s.read(http.Header{"Keep-Alive": {text}})
		if s.bound() <= 0 || s.bound() > maxAge || s.exhausted(0) {
			t.Errorf("got %+v with the bound %s", s, s.bound())
		}
	})
}

func TestStatedLimitOfRequestsIsKept(t *testing.T) {
	withEachClient(t, func(t *testing.T, start func(...app) *site) {
		s := start(app{keeps: time.Minute, states: "timeout=60, max=6"})
		s.pushes(70, 300*time.Millisecond)
		s.pushes(20, 3*second)
		expect(t, "connections beyond the limit", s.count(func(l *link) bool { return l.requests > 6 }), 0)
	})
}

func TestChecksEndWarmConnections(t *testing.T) {
	withEachClient(t, func(t *testing.T, start func(...app) *site) {
		for _, c := range []struct {
			spare int
			err   error
			open  int // the warm connection and the elder
		}{{minSpare, nil, 2}, {minSpare - 1, nil, 0}, {minSpare, io.EOF, 0}} {
			s := start(stating(time.Minute))
			s.pool.cfg.Spare = func() int { return c.spare }
			s.pushes(5, 3*second)
			time.Sleep(2 * second) // virtual time

			s.pool.checked(c.err)
			expect(t, fmt.Sprint("open connections after ", c), s.count(open), c.open)
		}
	})
}
