package proc

import (
	"context"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

const (
	startCheck  = 50 * time.Millisecond // between two checks until the process is ready
	statusCheck = 5 * time.Second       // between two later checks, unless the watchdog needs more
	notifyTime  = time.Second           // for one message, if systemd does not read its socket
)

// Notifier reports the state of a process to systemd, with the protocol of sd_notify(3). Without
// such a supervisor, it does nothing. All methods may be called concurrently.
type Notifier struct {
	// Static after construction.
	socket       string // empty without a supervisor
	watchdog     time.Duration
	alive, ready func() error
	log          *slog.Logger

	mu      sync.Mutex // keeps the messages in order, and guards serving
	serving bool       // between the messages READY and STOPPING
}

// NewNotifier returns the notifier of this process. alive and ready are the checks of /healthz
// and /readyz.
func NewNotifier(getenv func(string) string, log *slog.Logger, alive, ready func() error) *Notifier {
	n := &Notifier{socket: getenv("NOTIFY_SOCKET"), alive: alive, ready: ready, log: log}
	microseconds, err := strconv.ParseUint(getenv("WATCHDOG_USEC"), 10, 52)
	watched := getenv("WATCHDOG_PID")
	watchesThis := watched == "" || watched == strconv.Itoa(os.Getpid())
	if err == nil && watchesThis {
		n.watchdog = time.Duration(microseconds) * time.Microsecond
	}
	return n
}

// Run reports that the process is ready, feeds the watchdog while the process is alive, and reports
// the stop when ctx ends. Start it last, so that the report precedes a drain.
func (n *Notifier) Run(ctx context.Context) error {
	if n.socket == "" {
		<-ctx.Done()
		return nil
	}

	interval := statusCheck
	if n.watchdog > 0 {
		interval = min(interval, n.watchdog/4) // a busy process can be late
	}

	for last := ""; ; {
		pause := interval
		last = n.report(last)
		if !n.serving { // only this goroutine writes it
			pause = min(pause, startCheck)
		}
		if !wait.Sleep(ctx, pause) {
			break
		}
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.serving = false
	n.send("STOPPING=1", "STATUS=stopping")
	return nil
}

// report sends what has changed since the last status, and returns the current one.
func (n *Notifier) report(last string) string {
	stuck := n.alive()
	problem := stuck
	if stuck == nil {
		problem = n.ready() // it may need a lock that a stuck loop holds
	}

	status := "ready"
	if problem != nil {
		status = "not ready: " + strings.Join(strings.Fields(problem.Error()), " ") // a line break would begin a command
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	var lines []string
	if problem == nil && !n.serving {
		n.serving = true
		lines = append(lines, "READY=1")
	}
	// A process that is only not ready, such as an edge without routers, gains nothing from a restart.
	if stuck == nil && n.serving && n.watchdog > 0 {
		lines = append(lines, "WATCHDOG=1")
	}
	if status != last {
		lines = append(lines, "STATUS="+status)
	}

	n.send(lines...)
	return status
}

// Reloading reports the beginning of a reload, and done reports its end. A nil Notifier reports nothing.
func (n *Notifier) Reloading() (done func()) {
	if n == nil {
		return func() {}
	}

	sent := n.whileServing(reloadingMessage())
	if !sent {
		return func() {}
	}
	return func() { n.whileServing("READY=1") }
}

// whileServing drops a message during the start and the stop, where READY would be wrong.
func (n *Notifier) whileServing(message string) (sent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.serving {
		n.send(message)
	}
	return n.serving
}

// send connects for each message, because systemd replaces its socket when it is upgraded.
func (n *Notifier) send(lines ...string) {
	if len(lines) == 0 {
		return
	}

	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: n.socket})
	if err == nil {
		defer conn.Close()                                    //nolint:errcheck // a datagram is complete when Write returns
		_ = conn.SetWriteDeadline(time.Now().Add(notifyTime)) // fails only if conn is closed
		_, err = conn.Write([]byte(strings.Join(lines, "\n")))
	}
	if err != nil {
		n.log.Warn("cannot notify systemd", "error", err)
	}
}
