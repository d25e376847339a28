package callstream

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"pgregory.net/rapid"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

func TestEachExtensionBeginsTheTimeAgain(t *testing.T) {
	eachCourier(t, func(_ *testing.T, w *world) {
		w.start(func(ctx context.Context, c *Call, extend func()) error {
			extend()
			time.Sleep(timeout + time.Second) // virtual time
			extend()
			return sleeps(time.Hour)(ctx, c, nil)
		})
		w.expect(w.push("1"), codes.DeadlineExceeded, timeout+time.Second+timeout+ExtraTime)
	})
}

func TestATimeoutCancelsNothingAtTheRouter(t *testing.T) {
	eachCourier(t, func(t *testing.T, w *world) {
		ended := make(chan error, 1)
		w.start(func(ctx context.Context, c *Call, _ func()) error {
			ended <- sleeps(2*timeout)(ctx, c, nil)
			return nil
		})
		w.expect(w.push("1"), codes.DeadlineExceeded, timeout)
		if err := <-ended; err != nil {
			t.Errorf("the router got %v, want no error", err)
		}
	})
}

// course has the times of one call, in steps. They are few, so that events often coincide.
type course struct {
	begins, works, expires, cancels int
	large, extends, failsEarly      bool
}

const step = 10 * time.Millisecond

func steps(n int) time.Duration { return time.Duration(n) * step }

func drawCourse(t *rapid.T) course {
	number := func(most int) int { return rapid.IntRange(0, most).Draw(t, "") }
	return course{
		begins: number(8), works: number(3), expires: 4 - number(4), cancels: 8 - number(8),
		large: number(3) == 1, extends: number(3) == 1, failsEarly: number(5) == 3,
	}
}

// Do panics if a call ends twice, and the bubble if one never ends.
func TestCoincidingEventsEndACallOnce(t *testing.T) {
	rapid.Check(t, func(random *rapid.T) {
		courses := rapid.SliceOfN(rapid.Custom(drawCourse), 20, 40).Draw(random, "courses")
		restart, crashes := rapid.IntRange(1, 8).Draw(random, "restart"), rapid.Bool().Draw(random, "crashes")

		var outcomes []outcome
		var served []int
		w := &world{inMemory: rapid.Bool().Draw(random, "in memory")}
		w.run(t, func(*testing.T, *world) { outcomes, served = w.follow(courses, steps(restart), crashes) })

		for i, o := range outcomes {
			response := o.call.Response.(*handlerv1.PushResponse).GetAssigns()
			wrongResponse := o.err == nil && strings.TrimSpace(response) != strconv.Itoa(i)
			invitesRepeat := !o.sent && served[i] > 0
			if served[i] > 1 || invitesRepeat || wrongResponse {
				random.Errorf("call %d was served %d times: sent is %v, with %.9q and %v", i, served[i], o.sent, response, o.err)
			}
		}
	})
}

// follow makes calls while their router is replaced, and counts how often each one was served.
func (w *world) follow(courses []course, restart time.Duration, crashes bool) ([]outcome, []int) {
	var mu sync.Mutex
	outcomes, served := make([]outcome, len(courses)), make([]int, len(courses))
	serve := func(ctx context.Context, c *Call, extend func()) error {
		i, _ := strconv.Atoi(c.Key)
		mu.Lock()
		served[i]++
		mu.Unlock()

		if courses[i].extends {
			extend()
		}
		if courses[i].failsEarly {
			c.FailEarly(ctx, status.Error(codes.Unavailable, "early"))
		}
		return sleeps(steps(courses[i].works))(ctx, c, nil)
	}
	first := w.start(serve)

	var calls sync.WaitGroup
	for i, c := range courses {
		calls.Go(func() { outcomes[i] = w.followOne(strconv.Itoa(i), c) })
	}

	time.Sleep(restart) // virtual time
	w.start(serve)
	if crashes {
		first.server.Stop()
	} else {
		close(first.stopping)
		first.server.GracefulStop()
	}
	calls.Wait()

	time.Sleep(2 * ExtraTime) // virtual time, for timers that should have been stopped
	mu.Lock()
	defer mu.Unlock()
	return outcomes, served
}

func (w *world) followOne(name string, c course) outcome {
	time.Sleep(steps(c.begins)) // virtual time
	ctx, cancel := context.WithTimeout(w.t.Context(), steps(c.expires))
	time.AfterFunc(steps(c.cancels), cancel)

	call := pushOf(name)
	if c.large {
		call = pushOf(name + strings.Repeat(" ", largeItem))
	}
	call.Key = name
	return w.do(ctx, call)
}
