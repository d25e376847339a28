package drain

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/services/edge/internal/transport"
)

func TestConfigIsValidated(t *testing.T) {
	if err := (Config{}).Validate(); err != nil {
		t.Error(err)
	}
	err := Config{Delay: -1, Spread: -1, Wait: -1, MaxLifetime: time.Second}.Validate()
	for _, name := range []string{"drain-delay", "drain-spread", "drain-wait", "max-lifetime"} {
		if err == nil || !strings.Contains("\n"+err.Error(), "\n"+name+":") {
			t.Errorf("%s is missing in %v", name, err)
		}
	}
}

var minute = Config{Delay: 5 * time.Second, Spread: 20 * time.Second, Wait: 5 * time.Second}

func TestDrainHasConstantRate(t *testing.T) {
	inBubble(t, minute, func(t *testing.T, e *edge) {
		e.add(4000)
		e.Set(Order, true)
		advance(5*time.Second - time.Millisecond)
		if n := e.open(); n != 4000 || e.refuses() {
			t.Errorf("%d open before the end of the delay, rejects: %t", n, e.refuses())
		}
		for second := range 15 {
			advance(time.Second)
			want := 4000 - (second+1)*4000/15
			if n := e.open(); n < want-100 || n > want+100 || !e.refuses() {
				t.Errorf("%d open after %d s, want %d", n, second+1, want)
			}
		}
		advance(time.Second)
		if n := e.open(); n > 0 || e.Moved() > 0 {
			t.Errorf("%d open, %d moved", n, e.Moved())
		}
	})
}

func TestFewConnectionsAreDrainedQuickly(t *testing.T) {
	inBubble(t, minute, func(t *testing.T, e *edge) {
		e.add(30)
		began := time.Now()
		e.Set(Stop, true)
		advance(6 * time.Second)
		ends := e.ends()
		if len(ends) != 30 {
			t.Fatalf("%d closed", len(ends))
		}
		if took := ends[29].closed.Sub(began.Add(minute.Delay)); took > 300*time.Millisecond {
			t.Errorf("30 connections took %s", took)
		}
	})
}

// A process that stops must close its listener, so that load balancers without health
// checks notice it. A drain that can be cancelled keeps the listener open.
func TestOnlyStopClosesTheListener(t *testing.T) {
	inBubble(t, minute, func(t *testing.T, e *edge) {
		e.add(100)
		e.Set(Order, true)
		advance(minute.Delay + time.Second)
		if !e.refuses() || !e.listens() {
			t.Errorf("drain by an operator: rejects %t, listens %t", e.refuses(), e.listens())
		}
		e.Set(Order, false)
		e.Set(Stop, true)
		advance(minute.Delay - time.Second)
		if !e.listens() {
			t.Error("the listener is closed before load balancers have noticed the drain")
		}
		advance(2 * time.Second)
		if e.listens() {
			t.Error("the listener is open although the process stops")
		}
	})
}

// Clients with pending requests receive their replies if these arrive in time, and the
// last connections are not closed all together.
func TestBusyConnectionsAreLast(t *testing.T) {
	inBubble(t, minute, func(t *testing.T, e *edge) {
		conns := e.add(2000)
		for _, c := range conns[:1000] {
			c.set(func(c *conn) { c.busy = true })
		}
		e.Set(Order, true)
		began := time.Now().Add(minute.Delay)
		advance(minute.Delay + 16*time.Second)
		for _, c := range conns[:100] {
			if c.Info().Closing {
				t.Fatal("a busy connection was closed too early")
			}
			c.set(func(c *conn) { c.busy = false })
		}
		advance(time.Minute)
		ends := e.ends()
		if len(ends) != 2000 {
			t.Fatalf("%d closed", len(ends))
		}
		if last := ends[1999].closed.Sub(began); last > minute.Spread+tick {
			t.Errorf("the last connection was closed after %s", last)
		}
		for _, c := range conns[:100] {
			if c.closed.After(conns[500].closed) {
				t.Error("a connection without pending requests was closed after a busy one")
			}
		}
		for i := range ends[100:] {
			if d := ends[i+100].closed.Sub(ends[i].closed); d < 150*time.Millisecond {
				t.Fatalf("100 connections were closed within %s", d)
			}
		}
	})
}

func TestDrainIsCancelled(t *testing.T) {
	inBubble(t, minute, func(t *testing.T, e *edge) {
		e.add(4000)
		e.hint(1_000_000, 100)
		e.Set(Order, true)
		e.Set(Stop, true)
		if draining, since := e.Draining(); !draining || !since.Equal(time.Now()) {
			t.Errorf("draining %t since %s", draining, since)
		}
		advance(10 * time.Second)
		moved := e.Moved()
		e.Set(Stop, false)
		advance(time.Second)
		if draining, _ := e.Draining(); !draining || !e.refuses() || e.Moved() != moved {
			t.Error("the drain ended although one cause is left")
		}
		e.hint(moved, 0)
		e.Set(Order, false)
		synctest.Wait()
		left := e.open()
		advance(time.Minute)
		if draining, since := e.Draining(); draining || time.Since(since) != time.Minute || e.refuses() {
			t.Errorf("draining %t for %s", draining, time.Since(since))
		}
		if e.changes != 2 || left < 1000 || e.open() != left {
			t.Errorf("%d changes, %d of %d left", e.changes, e.open(), left)
		}
		e.Set(Order, true) // and a second time
		e.Set(Order, false)
		e.Set(Order, true)
		advance(30 * time.Second)
		if e.open() != 0 || !e.refuses() {
			t.Errorf("%d left", e.open())
		}
	})
}

// The drain also closes a connection that opens when it starts. Clients that do not
// respond to the close delay the drain, but not longer than the configured time.
func TestNewAndUnresponsiveConnections(t *testing.T) {
	inBubble(t, minute, func(t *testing.T, e *edge) {
		e.add(1)[0].unresponsive = true
		e.Set(Order, true)
		time.AfterFunc(minute.Delay+time.Second, func() { e.add(1) })
		advance(e.budget())
		if !e.empty || e.left() != 1 {
			t.Errorf("complete: %t, with %d connections; want true, with the unresponsive one", e.empty, e.left())
		}
		if n := e.open(); n != 0 {
			t.Errorf("%d open", n)
		}
	})
}

// BenchmarkWalk searches 10,000 connections for candidates.
func BenchmarkWalk(b *testing.B) {
	e := &edge{}
	e.add(10_000)
	for b.Loop() {
		pick(e.all, func(transport.Info) bool { return true }, walkTakes)
	}
}
