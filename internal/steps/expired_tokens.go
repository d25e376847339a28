package steps

import (
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

const (
	// fetchTime is how long a correct client may repeat an expired token, because it reconnects while it fetches the
	// next one.
	fetchTime = 10 * time.Second
	// expiredSlots is the number of tokens that an edge follows at once.
	expiredSlots = 1024
)

// expiredTokens finds the clients that never renew their token. The number of rejections cannot show them, because
// every device that wakes up has an expired token once.
type expiredTokens struct {
	mu    sync.Mutex // guards the field below
	slots map[uint32]*expiredToken
}

// expiredToken has the rejected handshakes of one token.
type expiredToken struct {
	checksum      uint32
	user          string // quoted
	attempts      int
	first, latest time.Time
}

func (t *expiredToken) isRecent(now time.Time) bool { return now.Sub(t.latest) < minutes*time.Minute }

func (t *expiredToken) keepsReturning(now time.Time) bool {
	return t.isRecent(now) && t.attempts >= repeated && t.latest.Sub(t.first) >= fetchTime
}

// RejectedExpired counts a handshake that has failed because its token has expired. It keeps only a checksum of the
// token. user may be empty.
func (r *Recent) RejectedExpired(token, user string) {
	if r == nil {
		return
	}

	e, now := &r.expired, time.Now()
	checksum := crc32.ChecksumIEEE([]byte(token))
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.slots == nil {
		e.slots = map[uint32]*expiredToken{}
	}

	// A token keeps its slot while it returns. Tokens that find theirs taken are not followed.
	t := e.slots[checksum%expiredSlots]
	if t == nil || !t.isRecent(now) {
		t = &expiredToken{checksum: checksum, user: fmt.Sprintf("%.100q", user), first: now}
		e.slots[checksum%expiredSlots] = t
	}
	if t.checksum == checksum {
		t.attempts++
		t.latest = now
	}
}

// ExpiredTokenFindings reports the clients that keep returning with the same expired token, if there are any.
func (r *Recent) ExpiredTokenFindings() []*adminv1.Finding {
	e, now := &r.expired, time.Now()
	e.mu.Lock()
	defer e.mu.Unlock()

	var worst *expiredToken
	tokens := 0
	for _, t := range e.slots {
		if !t.keepsReturning(now) {
			continue
		}
		tokens++
		if worst == nil || t.attempts > worst.attempts {
			worst = t
		}
	}
	if worst == nil {
		return nil
	}

	return checks.TokenNotRenewed.Findings(checks.Details{
		Subject: "handshakes",
		Text:    "clients keep returning with an expired token",
		Meaning: fmt.Sprintf("They stay offline until they send a new one. Such tokens in the last 10 minutes: %d. "+
			"That of the user %s was rejected %d times.", tokens, worst.user, worst.attempts),
		Advice: "Give SkeinClient or authenticate a route that returns a new token. " +
			"With plain phoenix.js, pass params as a function that returns the latest token.",
	})
}
