// Package pushkey reads the key that a client attaches to a push, and derives the keys by which
// a history recognizes the repetition of that push.
//
// The key travels in the ref, because every serializer has one and payloads stay unchanged:
//
//	7;key=5f1c       the push has the key 5f1c
//	8;next;key=9ab0  it is also refused if the previous push with a key has to be repeated
//
// Most libraries choose the ref themselves, so the payload can have the key instead:
//
//	{"text": "Hello", "_skein": {"key": "9ab0", "next": true}}
package pushkey

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"strings"

	"github.com/skein-mesh/skein/pkg/phx"
)

// MaxLen is the maximum size of a key in bytes. A ref in a binary frame has at most 255.
const MaxLen = 128

// ErrPending accompanies the timeout of a push that a router has held back because of an earlier, slow call. It is safe
// to ask the router again.
var ErrPending = errors.New("the handler is still working on the push")

// Parse reads the text of a ref. ok is false if the ref has no key. next is true if the push must
// not overtake the previous push with a key.
func Parse(ref string) (key string, next, ok bool) {
	before, key, ok := strings.Cut(ref, ";key=")
	return key, ok && strings.HasSuffix(before, ";next"), ok
}

// member of a payload that can have the key.
const member = "_skein"

// Take is [Parse] for the JSON payload of a push. rest is the payload without the key, and payload
// itself if ok is false. A key that is no string is returned as the invalid key "".
func Take(payload []byte) (rest []byte, key string, next, ok bool) {
	if !bytes.Contains(payload, []byte(`"`+member+`"`)) { // most pushes need no parsing
		return payload, "", false, false
	}

	values := phx.Members(phx.Members(payload, member)[0], "key", "next")
	if values[0] == nil {
		return payload, "", false, false
	}

	key, _ = phx.Term(values[0]).Text()
	return phx.WithMember(payload, member, nil), key, string(values[1]) == "true", true
}

// Only returns a JSON payload without anything but the part that [Take] reads, or nil if it has none.
func Only(payload []byte) []byte {
	value := phx.Members(payload, member)[0]
	if value == nil {
		return nil
	}
	return phx.WithMember(nil, member, value)
}

// Push is a push with a key.
type Push struct {
	User    string // empty if the edge does not know it
	Topic   string
	Key     string
	Event   string
	Payload []byte
}

// Scoped returns the key of the push in a history. The keys of different users never match.
// Clients without a user cannot be distinguished, so their keys match only for equal messages.
func (p Push) Scoped() string {
	if p.User != "" {
		return digest([]byte(p.User), []byte(p.Topic), []byte(p.Key))
	}
	return digest(nil, []byte(p.Topic), []byte(p.Key), []byte(p.Event), p.Payload)
}

// Nth returns the key of a broadcast with which a handler responds to a push. n counts the earlier
// broadcasts of the response to the same topic.
func Nth(scoped string, n int) string {
	return digest([]byte(scoped), binary.AppendVarint(nil, int64(n)))
}

// prefix does not occur in UTF-8, so no key of a backend begins with it.
const prefix = "\xff"

const digestLen = 16

func digest(parts ...[]byte) string {
	h := sha256.New()
	for _, part := range parts {
		h.Write(binary.AppendUvarint(nil, uint64(len(part))))
		h.Write(part)
	}
	return prefix + string(h.Sum(nil)[:digestLen])
}
