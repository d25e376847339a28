package solo

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/loglimit"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

const (
	remembered = 10 * time.Minute // how long doctor reports another copy
	clockSkew  = time.Second      // how far the clock of another copy may be ahead

	copyProblem = "another copy of skein serve has served the same clients"
	copyEffect  = "The copies share nothing, so a message reaches only the clients of one of them."
	copyFix     = "Run exactly one copy, and stop it before you start the next. For several servers, see docs/deploy.md."
)

// Copies notices another copy of the process behind the same address. Copies never talk to each
// other, but a client can carry a stamp from one to the next. Its methods may be called concurrently.
type Copies struct {
	log     *slog.Logger
	process string
	started time.Time

	mu    sync.Mutex // guards the fields below
	seen  time.Time
	lines loglimit.Allowance
}

// NewCopies must be called after the process has opened its port, when its predecessor has closed it.
func NewCopies(log *slog.Logger) *Copies {
	return &Copies{log: log, process: rand.Text()[:8], started: time.Now()}
}

// Stamp names this process and the current time.
func (c *Copies) Stamp() string {
	return c.process + "." + strconv.FormatInt(time.Now().UnixMilli(), 36)
}

// Check warns if another process has made a stamp while this one was running. An older stamp proves
// nothing, because clients keep theirs during a restart. Neither does one from a clock that is far ahead.
func (c *Copies) Check(ctx context.Context, stamp string) {
	process, digits, _ := strings.Cut(stamp, ".")
	millis, err := strconv.ParseInt(digits, 36, 64)
	if err != nil || process == c.process {
		return
	}

	now := time.Now()
	if millis <= c.started.UnixMilli() || millis > now.Add(clockSkew).UnixMilli() {
		return
	}

	c.mu.Lock()
	c.seen = now
	logged := c.lines.Take(now, time.Minute, 1)
	c.mu.Unlock()

	if logged {
		c.log.WarnContext(ctx, copyProblem, "effect", copyEffect, "fix", copyFix)
	}
}

// Findings reports another copy that was noticed lately.
func (c *Copies) Findings() []*adminv1.Finding {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen.IsZero() || time.Since(c.seen) > remembered {
		return nil
	}

	return checks.SecondServer.Findings(checks.Details{
		Subject: "serve", Text: copyProblem + " in the last 10 minutes",
		Meaning: copyEffect, Advice: copyFix,
	})
}
