package steps

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/checks"
	"github.com/skein-mesh/skein/internal/loglimit"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
)

// A claim gains points with each renewal that changes it, and loses one with each other. So it is reported if
// it changes in more than a fifth of the renewals, whether tokens last a minute or an hour, and the real
// changes of some users' rights are not.
const (
	changePoints = 4
	reportPoints = repeated * changePoints
	maxPoints    = 2 * reportPoints
	maxClaims    = 32
	renewalTime  = 2 * time.Hour // without a change, after which the points are forgotten
)

// renewals finds the claims that change with most tokens.
type renewals struct {
	mu      sync.Mutex // guards the fields below
	points  map[string]int
	token   uint32 // of the latest renewal
	changed time.Time
	lines   loglimit.Allowance
}

// Renewed counts a new token that has replaced one about which a handler has decided. token is a checksum,
// by which all channels of a client count once. changed has the names of the claims that need a new decision.
func (r *Recent) Renewed(token uint32, changed []string) {
	if r == nil {
		return
	}
	claims := r.renewals.add(token, changed, time.Now())
	if claims != "" {
		r.log.WarnContext(context.Background(), //nolint:forbidigo // a renewal has none
			"renewed tokens keep ending channels or sockets; list claims that no handler uses in token_volatile_claims",
			"claims", claims)
	}
}

// add returns the claims if it is time to log them.
func (r *renewals) add(token uint32, changed []string, now time.Time) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if token == r.token {
		return ""
	}
	r.token = token

	if r.points == nil || now.Sub(r.changed) > renewalTime {
		r.points = map[string]int{}
	}

	for claim := range r.points {
		if !slices.Contains(changed, claim) {
			r.points[claim]--
		}
	}
	maps.DeleteFunc(r.points, func(_ string, points int) bool { return points == 0 })

	for _, claim := range changed {
		if r.points[claim] > 0 || len(r.points) < maxClaims {
			r.points[claim] = min(r.points[claim]+changePoints, maxPoints)
			r.changed = now
		}
	}

	claims := r.claims(now)
	if claims == "" {
		return ""
	}
	due := r.lines.Take(now, minutes*time.Minute, 1)
	if !due {
		return ""
	}
	return claims
}

// claims lists the claims with enough points. The lock is held.
func (r *renewals) claims(now time.Time) string {
	var names []string
	for claim, points := range r.points {
		if points >= reportPoints && now.Sub(r.changed) <= renewalTime {
			names = append(names, fmt.Sprintf("%.100q", claim))
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// ForgetRenewals begins the count again, after the list of volatile claims has changed.
func (r *Recent) ForgetRenewals() {
	r.renewals.mu.Lock()
	defer r.renewals.mu.Unlock()
	r.renewals.points = nil
}

// RenewalFindings names the claims that keep changing, if there are any.
func (r *Recent) RenewalFindings() []*adminv1.Finding {
	r.renewals.mu.Lock()
	defer r.renewals.mu.Unlock()
	claims := r.renewals.claims(time.Now())
	if claims == "" {
		return nil
	}

	return checks.ClaimChanges.Findings(checks.Details{
		Subject: claims,
		Text:    "renewed tokens keep ending channels or sockets, because these claims change: " + claims,
		Meaning: "A handler has decided about the old claims, so the client must join or connect again. " +
			"Without a history, it misses the messages in between.",
		Advice: "If the rights of these users have changed, do nothing: a listed role would let demoted users stay. " +
			"Otherwise add the claims on which no handler and no rule depends to token_volatile_claims. " +
			"Of a claim that is an object, add only such members, as in session.age.",
	})
}
