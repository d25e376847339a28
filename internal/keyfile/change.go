package keyfile

import (
	"errors"
	"slices"
	"strings"
)

// ErrShortened describes secrets for which [Shortened] is true.
var ErrShortened = errors.New("a secret is only the beginning of a previous one; write the whole secret")

// Shortened reports whether a secret was replaced by its own beginning, as in a half-written file.
func Shortened[S ~string | ~[]byte](before, now []S) bool {
	has := func(all []S, one S) bool {
		return slices.ContainsFunc(all, func(s S) bool { return string(s) == string(one) })
	}
	for _, old := range before {
		begins := func(s S) bool { return strings.HasPrefix(string(old), string(s)) && !has(before, s) }
		if !has(now, old) && slices.ContainsFunc(now, begins) {
			return true
		}
	}
	return false
}
