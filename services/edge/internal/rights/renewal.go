package rights

import (
	"bytes"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/pkg/phx"
)

// Volatile lists the claims that may change in a renewal without a new decision of a handler. It is
// immutable, and nil has only the times and the id of a token.
type Volatile struct{ paths []string }

// NewVolatile returns a list with further claims. Dots select a claim inside of another one.
func NewVolatile(paths []string) *Volatile { return &Volatile{slices.Clone(paths)} }

func (v *Volatile) has(path string) bool {
	if path == "exp" || path == "iat" || path == "nbf" || path == "jti" {
		return true
	}
	return v != nil && slices.Contains(v.paths, path)
}

func (v *Volatile) hasInside(path string) bool {
	return v != nil && slices.ContainsFunc(v.paths, func(p string) bool { return strings.HasPrefix(p, path+".") })
}

// comparison is the latest result of [Volatile.Changed] for a token. All channels of a socket ask the same.
type comparison struct {
	under   *Volatile
	old     []byte
	changed []string
}

// Same reports whether both tokens exist, and differ only in volatile claims.
func (v *Volatile) Same(old, t *Token) bool {
	return old != nil && t != nil && len(v.Changed(old, t)) == 0
}

// Changed returns the sorted names of the other claims in which two tokens differ. Neither may be nil. It
// never names a member of a claim, because that is a part of its value.
func (v *Volatile) Changed(old, t *Token) []string {
	read := t.cache()
	if c := read.compared; c == nil || c.under != v || !bytes.Equal(c.old, old.Claims()) {
		read.compared = &comparison{v, old.Claims(), v.changed("", old.Claims(), t.Claims())}
	}
	return read.compared.changed
}

// changed compares two JSON objects, whose members have paths that begin with prefix.
func (v *Volatile) changed(prefix string, a, b []byte) (names []string) {
	members := map[string][2][][]byte{} // A name can be repeated, and handlers differ in the value that they take.
	for side, object := range [2][]byte{a, b} {
		for name, value := range phx.Each(object) {
			values := members[string(name)]
			values[side] = append(values[side], value)
			members[string(name)] = values
		}
	}

	for name, values := range members {
		path := prefix + name
		same := func(a, b []byte) bool {
			if bytes.Equal(a, b) {
				return true
			}
			return v.hasInside(path) && IsObject(a) && IsObject(b) && v.changed(path+".", a, b) == nil
		}
		if !v.has(path) && !slices.EqualFunc(values[0], values[1], same) {
			names = append(names, name)
		}
	}

	slices.Sort(names)
	return names
}
