package pool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	ms     = time.Millisecond
	second = time.Second
	// silent neither states a time nor announces a close.
	silent = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"
)

func TestPauseAfterWhichAConnectionIsReused(t *testing.T) {
	for _, c := range []struct {
		protocols, keepAlive string
		limit                time.Duration
	}{
		{"http https", "", 1500 * ms},
		{"http https", "timeout=5, max=100", 1500 * ms},
		{"http https", "timeout=1", 750 * ms},
		{"http https", `max=3, Timeout="30"`, 26500 * ms},
		{"http https", "timeout=30, timeout=10", 6500 * ms},
		{"http https", "timeout=75", 55 * second},
		{"http https", "timeout=0, timeout=-9, timeout=9s, timeout=99999999999", 1500 * ms},
		{"h2", "", 55 * second},
	} {
		t.Run(c.keepAlive, func(t *testing.T) {
			inWorld(t, c.protocols, func(w *world) {
				a := &app{keepAlive: c.keepAlive}
				w.serve(a)
				expect(w.t, w.after(0), "200 1")
				expect(w.t, w.after(c.limit-ms), "200 1")
				expect(w.t, w.after(c.limit), "200 2")

				time.Sleep(c.limit + sweepInterval) // virtual time
				_, open := a.connections()
				expect(w.t, open, 0)
			})
		})
	}
}

func TestBusyConnectionIsReplacedAfterTenSeconds(t *testing.T) {
	inWorld(t, "http https h2", func(w *world) {
		a := &app{keepAlive: "timeout=75"}
		w.serve(a)
		for range 10 {
			expect(w.t, w.after(second), "200 1")
		}
		w.after(second) // with HTTP/2, it opens the successor
		expect(w.t, w.after(second), "200 2")

		_, open := a.connections()
		expect(w.t, open, 1)
	})
}

func TestCalmConnectionIsReplacedAfterAMinute(t *testing.T) {
	inWorld(t, "http https h2", func(w *world) {
		w.serve(&app{keepAlive: "timeout=75"})
		for range 13 {
			expect(w.t, w.after(5*second), "200 1")
		}
		w.after(5 * second)
		expect(w.t, w.after(5*second), "200 2")
	})
}

// slowDials lets each handshake take some time.
func (w *world) slowDials(delay time.Duration) {
	dial := w.pool.cfg.Dial
	w.pool.cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
		return dial(ctx, network, address)
	}
}

func TestNoCallOfHTTP2WaitsForARenewal(t *testing.T) {
	inWorld(t, "h2", func(w *world) {
		a := &app{work: 100 * ms}
		w.serve(a)
		w.slowDials(300 * ms)
		w.after(0)

		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				for range 250 {
					began := time.Now()
					expectMatch(w.t, w.after(0), "200 ", "")
					expect(w.t, time.Since(began), a.work)
				}
			})
		}
		callers.Wait()
		expect(w.t, fmt.Sprint(a.connections()), "3 1")
	})
}

func TestFailedRenewalIsReportedByTheNextCall(t *testing.T) {
	inWorld(t, "h2", func(w *world) {
		w.serve(&app{})
		w.after(0)
		w.listener.Close()
		for range 10 {
			expect(w.t, w.after(second), "200 1")
		}
		expectMatch(w.t, w.after(second), "unsent: ", "")
	})
}

func TestBurstOfHTTP2KeepsOneConnection(t *testing.T) {
	inWorld(t, "h2", func(w *world) {
		a := &app{work: second}
		w.serve(a)
		w.slowDials(100 * ms)
		burst := func() (opened, open int) {
			var calls sync.WaitGroup
			for range 10 {
				calls.Go(func() { expectMatch(w.t, w.after(0), "200 ", "") })
			}
			calls.Wait()
			return a.connections()
		}

		first, open := burst()
		expect(w.t, open, 1)

		time.Sleep(time.Minute) // virtual time
		opened, _ := burst()
		expect(w.t, opened, first+1) // the protocol is known now
	})
}

func TestChangedCertificatesEndLongPauses(t *testing.T) {
	inWorld(t, "https h2", func(w *world) {
		w.serve(&app{keepAlive: "timeout=75"})
		w.after(0)
		w.pool.certificates()
		expect(w.t, w.after(2*second), "200 1")

		_, w.pool.cfg.TLS = newCertificate(w.t, "")
		w.pool.certificates() // as Check does
		expectMatch(w.t, w.after(2*second), "unsent: ", "unknown authority")
	})
}

// Otherwise each idle connection to a vanished machine would cost a push.
func TestUnansweredCallEndsLongPauses(t *testing.T) {
	inWorld(t, "h2", func(w *world) {
		w.serve(&app{work: second})
		ctx, cancel := context.WithTimeout(w.t.Context(), second/2)
		defer cancel()
		expectMatch(w.t, <-send(ctx, w.pool, "{}"), "lost: ", "")
		expect(w.t, w.after(2*second), "200 2")
	})
}

func TestCallsShareConnectionsOnceOneHasStayedOpen(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		a := &app{}
		w.serve(a)
		for n := range 5 {
			expect(w.t, w.after(90*ms), fmt.Sprint("200 ", n+1))
		}
		expect(w.t, fmt.Sprint(a.connections()), "5 1")

		time.Sleep(sweepInterval) // virtual time
		for range 5 {
			expect(w.t, w.after(0), "200 1")
		}
	})
}

// answerSilently lets a call on a new connection succeed.
func (w *world) answerSilently() (_ net.Conn, asksToClose bool) {
	result := w.post()
	server := w.accept()
	req := receive(server)
	io.WriteString(server, silent)
	expect(w.t, <-result, okResult)
	return server, req.Close
}

// uWSGI closes a connection when the app has cleaned up behind its response.
func TestServerThatClosesEachConnectionLosesNoCall(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		for n := range 100 {
			server, _ := w.answerSilently()
			time.AfterFunc(400*ms, func() { server.Close() })
			time.Sleep(time.Duration(n) * 7 * ms) // virtual time
		}
	})
}

func TestLostSecondRequestEndsReuseForTenMinutes(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		server, _ := w.answerSilently()
		time.Sleep(second) // virtual time
		result := w.post()
		receive(server)
		server.Close()
		expectMatch(w.t, <-result, "lost: ", "")

		for range 10 {
			server, asksToClose := w.answerSilently()
			expect(w.t, asksToClose, true)
			expect(w.t, untilClosed(server), 0)
			time.Sleep(time.Minute) // virtual time
		}
		server = w.used()
		w.answer(server, w.post())
	})
}

func TestCrashOfAServerThatStatesATimeEndsNoReuse(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		server := w.used()
		result := w.post()
		receive(server)
		server.Close()
		expectMatch(w.t, <-result, "lost: ", "")

		server = w.used()
		w.answer(server, w.post())
	})
}

func TestLostRequestEndsTheIdleConnections(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		server := w.used()
		w.answer(server, w.post())
		result := w.post()
		receive(server)
		idle := w.used()

		server.Close()
		expectMatch(w.t, <-result, "lost: ", "")
		expect(w.t, untilClosed(idle), 0)

		next := w.used()
		w.answer(next, w.post())
	})
}

func TestAnnouncedCloseEndsTheIdleConnections(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		server := w.used()
		result := w.post()
		receive(server)
		idle := w.used()

		io.WriteString(server, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}")
		expect(w.t, <-result, okResult)
		expect(w.t, untilClosed(idle), 0)

		next := w.used()
		w.answer(next, w.post())
	})
}

func TestRequestedCloseKeepsTheIdleConnections(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		idle, _ := w.answerSilently()
		result := w.post()
		server := w.accept()
		expect(w.t, receive(server).Close, true)

		time.Sleep(second) // virtual time
		io.WriteString(server, silent)
		expect(w.t, <-result, okResult)
		w.answer(idle, w.post())
	})
}

func TestRestartDoesNotEndReuse(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		old, _ := w.answerSilently()
		time.Sleep(second) // virtual time
		old.Close()
		synctest.Wait()

		server, _ := w.answerSilently()
		time.Sleep(second) // virtual time
		w.answer(server, w.post())
	})
}

func TestCallTakesTheFirstConnectionThatIsFree(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		first := w.post()
		server := w.accept()
		synctest.Wait()
		next := w.post() // nobody accepts its connection yet
		synctest.Wait()
		w.answer(server, first)
		w.answer(server, next)

		expect(w.t, untilClosed(w.accept()), 0) // it has no call any more
	})
}

func TestCallWithoutAConnectionIsUnsent(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		ctx, cancel := context.WithTimeout(w.t.Context(), second)
		defer cancel()
		expect(w.t, <-send(ctx, w.pool, "{}"), "unsent: context deadline exceeded")

		time.Sleep(connectTime) // virtual time
		began := time.Now()
		expect(w.t, <-w.post(), "unsent: context deadline exceeded")
		expect(w.t, time.Since(began), connectTime)

		w.pool.cfg.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("refused") }
		expect(w.t, <-w.post(), "unsent: refused")
	})
}

func TestConnectionThatEndsAtOnceCausesNoFurtherDial(t *testing.T) {
	inWorld(t, "http", func(w *world) {
		w.pool.cfg.Dial = func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			return client, server.Close()
		}
		expectMatch(w.t, <-w.post(), "unsent: ", "closed")
	})
}

func TestHandshakeHasATimeout(t *testing.T) {
	inWorld(t, "https", func(w *world) {
		w.tls = nil // the server stays silent
		result := w.post()
		expect(w.t, untilClosed(w.accept()), connectTime)
		expect(w.t, <-result, "unsent: net/http: TLS handshake timeout")
	})
}

func TestClosingLetsCallsFinish(t *testing.T) {
	inWorld(t, "http https", func(w *world) {
		busy := w.used()
		result := w.post()
		synctest.Wait()
		idle := w.used()

		w.pool.Close()
		expect(w.t, untilClosed(idle), 0)
		w.answer(busy, result)
		expect(w.t, untilClosed(busy), 0)
	})
}
