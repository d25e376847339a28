// Package grant contains the rights that a verified token gives to a client: the user,
// the expiry time, and the topics that the client may join and push to.
package grant

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Errors of tokens. Clients receive them as the reason of an error reply.
var (
	ErrMissing = errors.New("token required")
	ErrInvalid = errors.New("token invalid")
	ErrExpired = errors.New("token expired")
	ErrTopic   = errors.New("not allowed by token")

	// ErrUnavailable means that the key of the token could not be fetched. The token may
	// be valid, so the client can try again.
	ErrUnavailable = errors.New("unavailable")
)

// ErrUnchecked is the [ErrInvalid] of a token that Skein cannot check: it is not a JSON
// Web Token, it is a public anon key, or no keys are configured. A handler may be able to check it.
var ErrUnchecked = fmt.Errorf("%w: not a token that Skein checks", ErrInvalid)

// Limits of a time in a claim, in seconds since 1970: the years 1 to 9999, which other
// formats can represent, too. A larger number is probably in milliseconds.
const (
	minSeconds = -62_135_596_800
	maxSeconds = 253_402_300_799
)

// Grant contains the rights of a client. It is immutable.
type Grant struct {
	User    string    // claim sub, or the claim that is configured instead
	Expires time.Time // claim exp plus the leeway for clock differences; zero for never
	Claims  []byte    // the whole claim set as JSON text
	Proof   any       // lets the verifier recognize the key and the rules that it has used; may be nil

	join, push []string // patterns; nil allows every topic
}

// Parse reads a claim set whose signature was verified. The grant keeps claims, so do not
// change them. In addition to the registered claims, Parse reads "topics", the patterns
// of topics that may be joined, and "push", the patterns of topics that may be pushed to.
// Without "push", the patterns of "topics" apply; without both, every topic is allowed. A
// pattern is a topic, or a prefix that ends with "*". Every error is an [ErrInvalid].
func Parse(claims []byte) (*Grant, error) { return ParseWithUser(claims, UserClaim) }

// ParseWithUser is [Parse] for tokens that name their user in any [Grant.Claim].
func ParseWithUser(claims []byte, userClaim string) (*Grant, error) {
	values, err := Claims(claims)
	if err != nil {
		return nil, err
	}

	g := &Grant{Claims: claims}
	user, given := values[userClaim]
	if !given {
		user, given = find(claims, userClaim)
	}
	var ok bool
	g.User, ok = textOf(user)
	if given && !ok {
		return nil, invalid(userClaim, "a string or a whole number", user)
	}

	var expires json.Number
	for _, claim := range []struct {
		name string
		to   any
	}{{"exp", &expires}, {"topics", &g.join}, {"push", &g.push}} {
		value, given := values[claim.name]
		if !given {
			continue
		}
		if err := json.Unmarshal(value, claim.to); err != nil {
			return nil, fmt.Errorf("%w: claim %s: %w", ErrInvalid, claim.name, err)
		}
	}
	if _, given := values["push"]; !given {
		g.push = g.join
	}

	if expires != "" {
		seconds, err := expires.Float64()
		if err != nil || seconds < minSeconds || seconds > maxSeconds {
			return nil, fmt.Errorf("%w: claim exp: %s is not a time in seconds since 1970", ErrInvalid, expires)
		}
		g.Expires = time.Unix(int64(seconds), 0)
	}
	return g, nil
}

// Expired reports whether the grant has expired at the given time.
func (g *Grant) Expired(now time.Time) bool { return !g.Expires.IsZero() && !now.Before(g.Expires) }

// ExpiredAt returns a grant with the same rights that ends at the given time, or earlier.
func (g *Grant) ExpiredAt(at time.Time) *Grant {
	ended := *g
	if !g.Expired(at) {
		ended.Expires = at
	}
	return &ended
}

// MayJoin reports whether the topic may be joined.
func (g *Grant) MayJoin(topic string) bool { return allows(g.join, topic) }

// MayPush reports whether the topic may be pushed to.
func (g *Grant) MayPush(topic string) bool { return allows(g.push, topic) }

// Patterns returns copies of the patterns of topics that may be joined and pushed to. nil
// allows every topic, and an empty list allows none.
func (g *Grant) Patterns() (join, push []string) { return slices.Clone(g.join), slices.Clone(g.push) }

func allows(patterns []string, topic string) bool {
	if patterns == nil {
		return true
	}
	for _, p := range patterns {
		prefix, ok := strings.CutSuffix(p, "*")
		underPrefix := ok && strings.HasPrefix(topic, prefix)
		if p == topic || underPrefix {
			return true
		}
	}
	return false
}
