package proc

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// supervisor receives the messages of a notifier at a real socket.
type supervisor struct {
	*Notifier

	t            *testing.T
	conn         *net.UnixConn
	alive, ready error
}

func supervise(t *testing.T, pid int) *supervisor {
	t.Helper()
	path := filepath.Join(t.TempDir(), "n")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	s := &supervisor{t: t, conn: conn}
	env := map[string]string{"NOTIFY_SOCKET": path, "WATCHDOG_USEC": "30000000", "WATCHDOG_PID": strconv.Itoa(pid)}
	s.Notifier = NewNotifier(func(name string) string { return env[name] }, slog.New(slog.DiscardHandler),
		func() error { return s.alive }, func() error { return s.ready })
	return s
}

func (s *supervisor) next() string {
	s.t.Helper()
	s.conn.SetReadDeadline(time.Now().Add(time.Minute))
	message := make([]byte, 4096)
	n, err := s.conn.Read(message)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(message[:n])
}

func TestWatchdogFollowsHealthAndNotReadiness(t *testing.T) {
	s, status := supervise(t, os.Getpid()), ""
	for _, step := range []struct {
		alive, ready error
		want         string
	}{
		{nil, errors.New("no router\nREADY=1"), "STATUS=not ready: no router READY=1"},
		{nil, nil, "READY=1\nWATCHDOG=1\nSTATUS=ready"},
		{nil, nil, "WATCHDOG=1"},
		{nil, errors.New("draining"), "WATCHDOG=1\nSTATUS=not ready: draining"},
		{errors.New("stuck"), nil, "STATUS=not ready: stuck"},
		{nil, nil, "WATCHDOG=1\nSTATUS=ready"},
	} {
		s.alive, s.ready = step.alive, step.ready
		status = s.report(status)
		if got := s.next(); got != step.want {
			t.Fatalf("got %q, want %q", got, step.want)
		}
	}
}

func TestReloadsAreReportedOnlyBetweenStartAndStop(t *testing.T) {
	s := supervise(t, 0) // the watchdog belongs to another process
	s.Reloading()()
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	if got := s.next(); got != "READY=1\nSTATUS=ready" {
		t.Fatalf("got %q", got)
	}
	s.Reloading()()
	done := s.Reloading()
	stop()
	<-ended
	done()
	s.send("END")
	for _, want := range []string{"RELOADING=1", "READY=1", "RELOADING=1", "STOPPING=1", "END"} {
		if got, _, _ := strings.Cut(s.next(), "\n"); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}
