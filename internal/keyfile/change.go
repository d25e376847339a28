package keyfile

import (
	"errors"
	"slices"
	"strings"
)

// Accidents that would drop a working key during a rotation. They show only beside the previous keys.
var (
	ErrShortened = errors.New("a secret is only the beginning of a previous one; write the whole secret")
	ErrHidden    = errors.New("still has the text of a previous key, which would no longer be valid; " +
		"put a line break between two keys, and remove other text from their lines. " +
		"To withdraw the key, delete it or begin its line with # and a space")
)

// CheckChange returns an error if a previous secret is lost by accident: a new secret is only its
// beginning, as in a half-written file, or contains it.
func CheckChange[S ~string | ~[]byte](before, now []S) error {
	has := func(all []S, one S) bool {
		return slices.ContainsFunc(all, func(s S) bool { return string(s) == string(one) })
	}

	for _, old := range before {
		begins := func(s S) bool { return strings.HasPrefix(string(old), string(s)) && !has(before, s) }
		hides := func(s S) bool { return strings.Contains(string(s), string(old)) && !has(before, s) }
		// Several lines also count as one long secret, which changes with each added line.
		keptPart := func(s S) bool { return strings.Contains(string(old), string(s)) && has(before, s) }

		switch {
		case has(now, old):
		case slices.ContainsFunc(now, begins):
			return ErrShortened
		case slices.ContainsFunc(now, hides) && !slices.ContainsFunc(now, keptPart):
			return ErrHidden
		}
	}
	return nil
}
