package handlers

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

const second = time.Second

func overBoth(t *testing.T, calls int, behave behaviour, test func(t *testing.T, a *slowApp)) {
	t.Helper()
	for _, over := range []string{"http", "grpc"} {
		t.Run(over, func(t *testing.T) { withSlowApp(t, over, calls, behave, test) })
	}
}

func (a *slowApp) expectSeen(want ...string) {
	a.t.Helper()
	if got := a.seen(); !slices.Equal(got, want) {
		a.t.Errorf("published %q, want %q", got, want)
	}
}

func TestASlowMessageArrivesOnceWithOneCall(t *testing.T) {
	for _, work := range []time.Duration{5001 * time.Millisecond, 10 * second, 30 * second, 57 * second} {
		t.Run(work.String(), func(t *testing.T) {
			overBoth(t, 2, takes(work), func(t *testing.T, a *slowApp) {
				stop := a.chatter()
				for _, message := range []string{"slow 1", "fast", "slow 2"} {
					d := a.send(as("ann", 1), message, 3*time.Minute)
					if d.err != nil || d.took > work+6*second || len(d.failures) > 1 {
						t.Errorf("%s: %+v", message, d)
					}
					if runs, workers := a.load(message); runs != 1 || workers != 1 {
						t.Errorf("%s ran %d times, on up to %d workers", message, runs, workers)
					}
				}
				time.Sleep(2 * time.Minute) // virtual time
				a.expectSeen("slow 1", "fast", "slow 2")
				if slowest := stop(); slowest > second {
					t.Errorf("another user waited %s", slowest)
				}
			})
		})
	}
}

func TestManySlowMessagesArrive(t *testing.T) {
	for _, others := range []bool{false, true} {
		t.Run(fmt.Sprint("other traffic ", others), func(t *testing.T) {
			overBoth(t, manyCalls, takes(20*second), func(t *testing.T, a *slowApp) {
				if others {
					stop := a.chatter()
					defer func() {
						if slowest := stop(); slowest > second {
							t.Errorf("another user waited %s", slowest)
						}
					}()
				}
				var senders sync.WaitGroup
				for i := range 50 {
					senders.Go(func() {
						message := fmt.Sprint("slow ", i)
						d := a.send(as(message, i), message, 10*time.Minute)
						if runs, _ := a.load(message); d.err != nil || runs != 1 {
							t.Errorf("%s ran %d times: %+v", message, runs, d)
						}
					})
				}
				senders.Wait()
				if took := time.Since(a.began); len(a.seen()) != 50 || took > 21*second {
					t.Errorf("%d messages were published after %s", len(a.seen()), took)
				}
			})
		})
	}
}

func TestLateBroadcastsArePublishedAfterTheSenderHasItsTimeout(t *testing.T) {
	for _, keyed := range []bool{false, true} {
		for work, want := range map[time.Duration][]string{57 * second: {"slow"}, 59 * second: nil} {
			withSlowApp(t, "http", 8, takes(work), func(t *testing.T, a *slowApp) {
				_, err := a.once(as("ann", 1), "slow", keyed)
				if took := time.Since(a.began); status.Code(err) != codes.DeadlineExceeded || took != 5*second {
					t.Errorf("got %v after %s", err, took)
				}
				time.Sleep(2 * time.Minute) // virtual time
				a.expectSeen(want...)
				if warned := strings.Contains(a.log.String(), "without a late response"); warned != (want == nil) {
					t.Errorf("after %s, the log has:\n%s", work, a.log.String())
				}
			})
		}
	}
}

func TestAPlainPushThatHasQueuedGetsItsTimeoutInTime(t *testing.T) {
	behave := func(message string, _ int) (time.Duration, *handlerv1.PushResponse, error) {
		return map[string]time.Duration{"first": second, "slow": 30 * second}[message], nil, nil
	}
	withSlowApp(t, "http", 1, behave, func(t *testing.T, a *slowApp) {
		go a.once(as("bob", 2), "first", false)
		time.Sleep(time.Millisecond) // virtual time
		_, err := a.once(as("ann", 1), "slow", false)
		if took := time.Since(a.began); status.Code(err) != codes.DeadlineExceeded || took != 6*second {
			t.Errorf("got %v after %s", err, took)
		}
	})
}

func TestMessagesArriveSoonAfterAnOutage(t *testing.T) {
	unavailable := status.Error(codes.Unavailable, "")
	for name, during := range map[string]func(left time.Duration) (time.Duration, error){
		"the app is frozen":      func(d time.Duration) (time.Duration, error) { return d, nil },
		"it hangs, and restarts": func(d time.Duration) (time.Duration, error) { return d, unavailable },
		"its database times out": func(d time.Duration) (time.Duration, error) { return min(d, 8*second), unavailable },
	} {
		for _, outage := range []time.Duration{12 * second, 40 * second, 200 * second} {
			t.Run(fmt.Sprint(name, " for ", outage), func(t *testing.T) {
				var back time.Time
				behave := func(string, int) (time.Duration, *handlerv1.PushResponse, error) {
					if left := time.Until(back); left > 0 {
						d, err := during(left)
						return d, nil, err
					}
					return 10 * time.Millisecond, nil, nil
				}
				overBoth(t, 8, behave, func(t *testing.T, a *slowApp) {
					back = time.Time{}
					a.send(as("ann", 0), "before", time.Minute)
					back = time.Now().Add(outage)
					var senders sync.WaitGroup
					for i := range 12 {
						senders.Go(func() {
							message := fmt.Sprint("m", i)
							// A message pauses for up to 10 s.
							if d := a.send(as(message, i), message, time.Hour); d.err != nil || d.took > outage+maxPause+second {
								t.Errorf("%s: %v after %s", message, d.err, d.took)
							}
						})
					}
					senders.Wait()
				})
			})
		}
	}
}

func TestLostCallsDoNotBlockOtherMessages(t *testing.T) {
	overBoth(t, 2, takes(never), func(t *testing.T, a *slowApp) {
		a.send(as("bob", 9), "before", time.Minute)
		var blocked sync.WaitGroup
		defer blocked.Wait()
		for i := range 6 {
			blocked.Go(func() { a.send(as("ann", i), fmt.Sprint("slow ", i), 40*second) })
		}
		time.Sleep(50 * second) // virtual time
		if d := a.send(as("bob", 9), "fast", time.Minute); d.err != nil || d.took > 5*second || len(d.failures) > 0 {
			t.Errorf("got %+v", d)
		}
	})
}

// The app finishes closed requests, so retries that were closed again would keep its queue above 58 s forever.
func TestRetriesOfClosedMessagesDoNotPileUp(t *testing.T) {
	const places, messages = 8, 24
	overBoth(t, places, takes(29*second), func(t *testing.T, a *slowApp) {
		var senders sync.WaitGroup
		for i := range messages {
			senders.Go(func() {
				message := fmt.Sprint("slow ", i)
				d := a.send(as(message, i), message, 10*time.Minute)
				if runs, _ := a.load(message); d.err != nil || runs > 2 {
					t.Errorf("%s ran %d times, want a success with at most two: %v", message, runs, d.err)
				}
			})
		}
		senders.Wait()
	})
}

func TestAStopAwaitsNoLateResponse(t *testing.T) {
	overBoth(t, 8, takes(time.Minute), func(t *testing.T, a *slowApp) {
		a.send(as("ann", 1), "slow", 10*second)
		began := time.Now()
		if a.Busy() {
			t.Error("late calls count as busy")
		}
		a.Finish()
		if took := time.Since(began); took > 0 {
			t.Errorf("the stop took %s", took)
		}
	})
}

func TestWhoReceivesALateResponse(t *testing.T) {
	for name, c := range map[string]struct {
		first, retry *handlerv1.Caller
		stop, stored bool
	}{
		"the same channel":                         {as("ann", 1), as("ann", 1), true, true},
		"its user after a reconnect":               {as("ann", 1), as("ann", 2), false, true},
		"the same, if it would change the channel": {as("ann", 1), as("ann", 2), true, false},
		"a guest":                     {as("", 1), as("", 1), false, true},
		"another guest with this key": {as("", 1), as("", 2), false, false},
	} {
		t.Run(name, func(t *testing.T) {
			behave := func(_ string, n int) (time.Duration, *handlerv1.PushResponse, error) {
				resp := broadcasts("m")
				resp.Reply.Status, resp.Stop = map[int]string{1: "ok"}[n], c.stop
				return 6 * second, resp, nil
			}
			withSlowApp(t, "http", 8, behave, func(t *testing.T, a *slowApp) {
				a.once(c.first, "m", true)
				time.Sleep(30 * second) // virtual time
				d := a.send(c.retry, "m", time.Minute)
				stored := d.resp.GetReply().GetStatus() == "ok"
				if d.err != nil || stored != c.stored || d.resp.GetStop() != c.stop {
					t.Errorf("got %+v", d)
				}
				a.expectSeen("m")
			})
		})
	}
}

func TestALateRejectionIsFinalOnlyOnce(t *testing.T) {
	behave := func(_ string, n int) (time.Duration, *handlerv1.PushResponse, error) {
		if n == 1 {
			return 12 * second, &handlerv1.PushResponse{Rejection: &handlerv1.Rejection{Reason: "no"}}, nil
		}
		return 0, nil, nil
	}
	overBoth(t, 8, behave, func(t *testing.T, a *slowApp) {
		for _, want := range []string{"error", "ok"} {
			if d := a.send(as("ann", 1), "m", time.Minute); d.resp.GetReply().GetStatus() != want {
				t.Errorf("got %+v, want the status %s", d, want)
			}
		}
	})
}

func TestACrashIsFinalOnlyWithinTheTimeout(t *testing.T) {
	for after, want := range map[time.Duration]codes.Code{4 * second: codes.Internal, 8 * second: codes.OK} {
		behave := func(_ string, n int) (time.Duration, *handlerv1.PushResponse, error) {
			if n <= 3 {
				return after, nil, status.Error(codes.Internal, "the database does not respond")
			}
			return 0, nil, nil
		}
		overBoth(t, 8, behave, func(t *testing.T, a *slowApp) {
			if d := a.send(as("ann", 1), "m", 2*time.Minute); status.Code(d.err) != want {
				t.Errorf("after %s: got %+v, want %s", after, d, want)
			}
		})
	}
}

func TestAnOptionEndsCallsAtTheirTimeout(t *testing.T) {
	for ends, want := range map[bool][]string{false: {"slow plain", "slow"}, true: nil} {
		withSlowApp(t, "http", 8, takes(7*second), func(t *testing.T, a *slowApp) {
			configured, err := NewRoutes(Config{EndAtTimeout: ends}, a.routes().topics, nil)
			if err != nil {
				t.Fatal(err)
			}
			a.routes().endAtTimeout = configured.endAtTimeout

			a.once(as("ann", 1), "slow plain", false)
			a.send(as("ann", 1), "slow", time.Minute)
			a.expectSeen(want...)
		})
	}
}

func TestAMessageArrivesWithin75SecondsAfterItsRequestWasLost(t *testing.T) {
	lostOnce := func(_ string, n int) (time.Duration, *handlerv1.PushResponse, error) {
		return map[int]time.Duration{1: never, 2: 4900 * time.Millisecond}[n], nil, nil
	}
	overBoth(t, 1, lostOnce, func(t *testing.T, a *slowApp) {
		d := a.send(as("ann", 1), "m", 5*time.Minute)
		if runs, _ := a.load("m"); d.err != nil || d.took > 75*second || runs != 2 {
			t.Errorf("got %+v with %d calls, want a success within 75 s with two", d, runs)
		}
		a.expectSeen("m")
	})
}

func TestAMessageRestsAfterALateFailure(t *testing.T) {
	for name, c := range map[string]struct{ work, asked, want time.Duration }{
		"for as long as its call took": {work: 8 * second, want: 8 * second},
		"for at most 10 s":             {work: 30 * second, want: 10 * second},
		"as the handler asks":          {work: 8 * second, asked: 30 * second, want: 30 * second},
		"for at most a minute":         {work: 8 * second, asked: time.Hour, want: time.Minute},
	} {
		behave := func(_ string, n int) (time.Duration, *handlerv1.PushResponse, error) {
			if n > 1 {
				return 0, nil, nil
			}
			return c.work, nil, callstream.WithRetry(status.New(codes.Internal, "the database does not respond"), c.asked)
		}
		withSlowApp(t, "grpc", 8, behave, func(t *testing.T, a *slowApp) {
			if d := a.send(as("ann", 1), "m", 5*time.Minute); d.err != nil || d.took != c.work+c.want {
				t.Errorf("%s: got %+v, want a success after %s", name, d, c.work+c.want)
			}
		})
	}
}

// push makes a plain push like an edge, which asks again while the router holds it back.
func (a *slowApp) push(who *handlerv1.Caller, message string) error {
	for {
		if _, err := a.once(who, message, false); !errors.Is(err, callstream.ErrPending) {
			return err
		}
	}
}

func TestAPushWaitsForTheSlowOneOfItsChannel(t *testing.T) {
	for _, work := range []time.Duration{5001 * time.Millisecond, 9400 * time.Millisecond, 40 * second} {
		overBoth(t, 8, takes(work), func(t *testing.T, a *slowApp) {
			a.expect(a.push(as("ann", 1), "slow"), codes.DeadlineExceeded)

			elsewhere := as("ann", 1)
			elsewhere.Topic = "room:2"
			began := time.Now()
			a.expect(a.push(elsewhere, "chatter"), codes.OK)
			if took := time.Since(began); took > second {
				t.Errorf("a push of another channel took %s", took)
			}

			a.expect(a.push(as("ann", 1), "next"), codes.OK)
			a.expectSeen("slow", "next")
		})
	}
}

func TestLateCallsKeepTheirPlaces(t *testing.T) {
	overBoth(t, 4, takes(20*second), func(t *testing.T, a *slowApp) {
		var users sync.WaitGroup
		for i := range 22 {
			users.Go(func() {
				time.Sleep(time.Duration(i) * second) // virtual time
				a.push(as(fmt.Sprint("u", i), i), "slow")
			})
		}
		users.Wait()
		if _, workers := a.load(""); workers != 4 {
			t.Errorf("the app had up to %d requests, want 4", workers)
		}
	})
}

func TestOneUserWithBlockedChannelsLeavesHalfOfThePlaces(t *testing.T) {
	overBoth(t, 4, takes(never), func(t *testing.T, a *slowApp) {
		for i := range 12 {
			go a.push(as("ann", i), "slow")
		}
		time.Sleep(6 * second) // virtual time
		stop := a.chatter()
		time.Sleep(30 * second) // virtual time
		if slowest, late := stop(), a.gate.late.Load(); slowest > second || late != 2 {
			t.Errorf("another user waited %s beside %d late calls, want no wait beside two", slowest, late)
		}
	})
}

func (a *slowApp) expectNothingKept() {
	a.t.Helper()
	ps := &a.pushes
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if n := len(ps.byKey) + len(ps.byChannel) + ps.kept.Len(); n > 0 || ps.keptBytes != 0 || a.gate.count.Load() > 0 {
		a.t.Errorf("%d entries with %d bytes, and %d calls are left", n, ps.keptBytes, a.gate.count.Load())
	}
}

func TestSlowPushesAreForgotten(t *testing.T) {
	withSlowApp(t, "http", 16, takes(never), func(t *testing.T, a *slowApp) {
		for i := range 100 {
			go a.once(as(fmt.Sprint("u", i), i), fmt.Sprint("slow ", i), i%2 == 0)
			time.Sleep(second) // virtual time
		}
		time.Sleep(4 * time.Minute) // virtual time
		a.expectNothingKept()
	})
}
