package steps

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/loglimit"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// Loose counts how often a rule that the option strict would tighten has let a step work. Only the operator knows
// whether the application meant that. The zero value is ready, and all methods may be called concurrently.
type Loose struct {
	mu      sync.Mutex // guards the fields below
	uses    window
	example string
	lines   loglimit.Allowance
}

// Used counts one use, which what describes. It logs one in ten minutes.
func (l *Loose) Used(ctx context.Context, log *slog.Logger, what string) {
	now := time.Now()
	what = excerpt(what)

	l.mu.Lock()
	l.uses.add(now, 1)
	l.example = what
	logged := l.lines.Take(now, minutes*time.Minute, 1)
	l.mu.Unlock()

	if logged {
		log.WarnContext(ctx, "a loose rule has counted as consent, which strict: true would prevent", "example", what)
	}
}

// Findings describes the uses of the last ten minutes, if there were any.
func (l *Loose) Findings(subject, meaning, advice string) []*adminv1.Finding {
	l.mu.Lock()
	defer l.mu.Unlock()
	uses := l.uses.sum(time.Now())
	if uses == 0 {
		return nil
	}

	return checks.LooseConsent.Findings(checks.Details{
		Subject: subject, Text: l.example,
		Meaning: fmt.Sprintf("%s Cases in the last 10 minutes: %d.", meaning, uses),
		Advice:  advice + " Then set strict: true.",
	})
}

// LooseClaims counts a channel that only the loose rule for the claims of a connect handler allows.
func (r *Recent) LooseClaims(topic string) {
	if r != nil {
		const format = "the claims of the connect handler have opened %.100q, which has join: token, without listing it"
		r.claims.Used(context.Background(), r.log, fmt.Sprintf(format, topic)) //nolint:forbidigo // a join has none
	}
}

// LooseClaimsFindings describes these channels.
func (r *Recent) LooseClaimsFindings() []*adminv1.Finding {
	return r.claims.Findings("claims",
		"Every client with claims can read and write all such topics without a token.",
		"If you want that, let the connect handler list the topics in the claim topics.")
}
