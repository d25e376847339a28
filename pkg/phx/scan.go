package phx

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"unicode/utf16"
	"unicode/utf8"
)

// scanner validates JSON in one pass. If a method returns false, the data is not valid
// JSON, and pos is near the error.
//
// The methods that are named after a part of JSON consume it, so the order of the calls in a condition is that of the
// grammar.
type scanner struct {
	data    []byte
	pos     int
	escapes bool // the last string has escapes, or bytes that are not UTF-8

	// A tolerant scanner accepts the same text as encoding/json. Otherwise, it also applies
	// the rules for the messages of clients.
	tolerant bool
}

// start skips white space and returns where it ends.
func (s *scanner) start() int {
	for s.pos < len(s.data) {
		switch s.data[s.pos] {
		case ' ', '\t', '\n', '\r':
			s.pos++
		default:
			return s.pos
		}
	}
	return s.pos
}

// next skips white space and returns the following byte, which it does not consume. At
// the end, it returns 0, which is not valid in JSON.
func (s *scanner) next() byte { return s.at(s.start()) }

func (s *scanner) at(i int) byte {
	if i < len(s.data) {
		return s.data[i]
	}
	return 0
}

// value consumes one value of any kind. It does not recurse.
func (s *scanner) value() bool {
	var open nesting
	for {
		switch c := s.next(); c {
		case '{', '[':
			s.pos++
			if open.depth >= MaxDepth {
				tooDeep := !s.tolerant || open.depth == MaxBackendDepth
				if tooDeep {
					return false
				}
			}

			open.push(c == '{')
			if s.next() != c+2 { // its closing bracket, in ASCII
				if c == '{' && !s.key() {
					return false
				}
				continue
			}
			s.pos++
			open.depth--
		default:
			if !s.scalar(c) {
				return false
			}
		}

		if more, ok := s.afterValue(&open); !more {
			return ok
		}
	}
}

// afterValue consumes the text after a value, up to the start of the next value if there is
// one.
func (s *scanner) afterValue(open *nesting) (more, ok bool) {
	for open.depth > 0 {
		c := s.next()
		switch {
		case c == ',':
			s.pos++
			ok := !open.object() || s.key()
			return ok, ok
		case c == '}' && open.object(), c == ']' && !open.object():
			s.pos++
			open.depth--
		default:
			return false, false
		}
	}
	return false, true
}

func (s *scanner) key() bool {
	if s.next() != '"' || !s.str() || s.next() != ':' {
		return false
	}
	s.pos++
	return true
}

func (s *scanner) scalar(first byte) bool {
	switch first {
	case '"':
		return s.str()
	case 't':
		return s.literal("true")
	case 'f':
		return s.literal("false")
	case 'n':
		return s.literal("null")
	}
	return s.number()
}

func (s *scanner) literal(word string) bool {
	if !bytes.HasPrefix(s.data[s.pos:], []byte(word)) {
		return false
	}
	s.pos += len(word)
	return true
}

func (s *scanner) str() bool {
	s.escapes = false
	s.pos++

	s.pos += ordinary(s.data[s.pos:])
	for s.pos < len(s.data) {
		var n int
		switch c := s.data[s.pos]; {
		case c == '"':
			s.pos++
			return true
		case c == '\\':
			var r rune
			r, n = unescape(s.data[s.pos:])
			forbidden := utf16.IsSurrogate(r) && !s.tolerant
			if n == 0 || forbidden {
				return false
			}
			s.escapes = true
		case c < ' ':
			return false
		case c >= utf8.RuneSelf:
			_, n = utf8.DecodeRune(s.data[s.pos:])
			if n == 1 {
				if !s.tolerant {
					return false
				}
				s.escapes = true
			}
		default:
			n = ordinary(s.data[s.pos:])
		}
		s.pos += n
	}
	return false
}

// ordinary returns how many bytes at the start of text are ASCII that needs no escape.
func ordinary(text []byte) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	n := 0
	for ; len(text)-n >= 8; n += 8 {
		// Subtraction sets the high bit of each byte that is too small. A borrow only changes
		// the bytes after such a byte.
		w := binary.LittleEndian.Uint64(text[n:])
		special := (w | (w - ' '*ones) | ((w ^ '"'*ones) - ones) | ((w ^ '\\'*ones) - ones)) & highs
		if special != 0 {
			return n + bits.TrailingZeros64(special)/8
		}
	}

	for n < len(text) && text[n] >= ' ' && text[n] < utf8.RuneSelf && text[n] != '"' && text[n] != '\\' {
		n++
	}
	return n
}

// nesting is a stack of open arrays and objects.
type nesting struct {
	objects [MaxDepth / 64]uint64 // one bit for each level
	deeper  []bool                // the levels above MaxDepth, which few texts have
	depth   int
}

func (n *nesting) push(object bool) {
	if n.depth >= MaxDepth {
		n.deeper = append(n.deeper[:n.depth-MaxDepth], object)
	} else {
		word, bit := n.depth/64, uint64(1)<<(n.depth%64)
		n.objects[word] &^= bit
		if object {
			n.objects[word] |= bit
		}
	}
	n.depth++
}

// object reports whether the innermost open value is an object.
func (n *nesting) object() bool {
	top := n.depth - 1
	if top >= MaxDepth {
		return n.deeper[top-MaxDepth]
	}
	return n.objects[top/64]>>(top%64)&1 == 1
}
