package session

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
)

// Limits of one entry in a presence list, in bytes.
const (
	MaxPresenceKey  = 255
	MaxPresenceMeta = 4 << 10 // without white space
)

// validate reports whether p, which may be nil, can be sent to clients.
func (p *Presence) validate() error {
	switch {
	case p == nil:
		return nil
	case p.Key == "":
		return errNobody
	case !fits(p.Meta):
		return ruleError(fmt.Sprintf("presence metadata is larger than the limit of %d bytes", MaxPresenceMeta))
	case len(p.Meta) > 0 && (!phx.Valid(p.Meta) || !isObject(p.Meta)):
		return errors.New("presence metadata is not a JSON object")
	}
	return checkKey(p.Key)
}

var errNobody = errors.New("presence has no key")

// fits reports whether metadata is within the limit.
func fits(meta []byte) bool {
	var compact bytes.Buffer
	return len(meta) <= MaxPresenceMeta || len(meta) <= maxMeta && json.Compact(&compact, meta) == nil && compact.Len() <= MaxPresenceMeta
}

// presenceKey returns the key of a client from its join or its token; empty for none.
func presenceKey(p *namespace.Presence, params []byte, g *grant.Grant) string {
	if claim, ok := strings.CutPrefix(p.Key, namespace.KeyClaims); ok {
		return keyText(claimOf(g, claim))
	}
	return keyText(find(params, strings.TrimPrefix(p.Key, namespace.KeyParams))[0])
}

// keyText returns the text of a presence key, which is a string or a number.
func keyText(value []byte) string {
	if len(value) > 0 && (value[0] == '-' || value[0] >= '0' && value[0] <= '9') {
		return string(value)
	}
	return textOf(value)
}

// errPresenceKey is the error for keys that break the lists of other clients.
const errPresenceKey ruleError = "invalid presence key"

// checkKey rejects long keys, and names of properties that every JavaScript object has. phoenix.js
// stores presences in a plain object and would read such a property as a presence. It
// would then throw an exception in every client that lists the topic.
func checkKey(key string) error {
	if len(key) > MaxPresenceKey {
		return ruleError(fmt.Sprintf("presence key is longer than the limit of %d bytes", MaxPresenceKey))
	}
	switch key {
	case "constructor", "hasOwnProperty", "isPrototypeOf", "propertyIsEnumerable", "toLocaleString", "toString", "valueOf",
		"__proto__", "__defineGetter__", "__defineSetter__", "__lookupGetter__", "__lookupSetter__":
		return fmt.Errorf("%w: %s is a property of every JavaScript object", errPresenceKey, key)
	}
	return nil
}

// find returns the values at the given paths in a JSON object, with nil for missing
// ones. A path is the name of a member, or several names separated by dots.
func find(object []byte, paths ...string) [][]byte {
	names := slices.Clone(paths)
	for _, path := range paths {
		head, _, _ := strings.Cut(path, ".")
		names = append(names, head)
	}
	values := phx.Members(object, names...)
	found, heads := values[:len(paths)], values[len(paths):]
	for i, path := range paths {
		if _, rest, nested := strings.Cut(path, "."); nested && found[i] == nil && heads[i] != nil {
			found[i] = find(heads[i], rest)[0]
		}
	}
	return found
}

const (
	onlineAt   = "online_at" // metadata field with the time of the join
	allMembers = ".*"        // suffix of a param or claim whose members become metadata fields
)

// maxMeta is the size in bytes above which metadata is too large, whatever its white space.
const maxMeta = 2 * MaxPresenceMeta

// fields yields the metadata fields for the value of a source: the members for NAME.*, or
// else one field with the last name of the path. Its value is nil if it is missing.
func fields(source string, value []byte) iter.Seq2[[]byte, []byte] {
	if strings.HasSuffix(source, allMembers) {
		return phx.Each(value)
	}
	return func(yield func(name, value []byte) bool) {
		yield([]byte(source[strings.LastIndexByte(source, '.')+1:]), value)
	}
}

// paramsMeta returns the metadata of all sources except claims as a JSON object. If several
// fields have the same name, the first one is used.
func paramsMeta(sources []string, params []byte, now time.Time) []byte {
	paths := make([]string, len(sources))
	for i, source := range sources {
		paths[i] = strings.TrimPrefix(strings.TrimSuffix(source, allMembers), namespace.KeyParams)
	}
	b, seen := []byte{'{'}, map[string]bool{}
	for i, value := range find(params, paths...) {
		switch source := sources[i]; {
		case strings.HasPrefix(source, namespace.KeyClaims):
			continue
		case source == onlineAt:
			value = strconv.AppendInt(nil, now.Unix(), 10)
		}
		for name, value := range fields(sources[i], value) {
			if len(b) > maxMeta {
				break
			}
			if value != nil && !seen[string(name)] {
				seen[string(name)] = true
				b = append(append(append(phx.AppendText(b, string(name)), ':'), value...), ',')
			}
		}
	}
	return append(bytes.TrimSuffix(b, []byte(",")), '}')
}

// withClaims sets the fields of the metadata whose source is a claim. A client cannot supply
// such a field, even if its token lacks the claim.
func withClaims(meta []byte, sources []string, g *grant.Grant) []byte {
	for _, source := range sources {
		path, ok := strings.CutPrefix(source, namespace.KeyClaims)
		if !ok || len(meta) > maxMeta { // such metadata is rejected
			continue
		}
		claim := claimsOf(g)
		if path != "*" {
			claim = claimOf(g, strings.TrimSuffix(path, allMembers))
		}
		for name, value := range fields(source, claim) {
			meta = phx.WithMember(meta, string(name), value)
		}
	}
	return meta
}
