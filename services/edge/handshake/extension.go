package handshake

import (
	"slices"
	"strconv"
	"strings"
)

// deflateName is the extension of RFC 7692.
const deflateName = "permessage-deflate"

// deflateResponse accepts an offer, and asks both sides to compress each message alone.
const deflateResponse = deflateName + "; server_no_context_takeover; client_no_context_takeover"

// OffersDeflate reports whether [AcceptDeflate] accepts an offer.
func OffersDeflate(lines []string) bool { return AcceptDeflate(lines) != "" }

// AcceptDeflate returns the response to the lines of a Sec-WebSocket-Extensions header, or ""
// if they contain no acceptable offer of permessage-deflate.
//
// An offer is rejected if it requires a smaller window than deflate normally uses, or has
// an unknown, repeated or malformed parameter (RFC 7692, section 7). A malformed header
// contains no offer.
func AcceptDeflate(lines []string) string {
	offers, _ := parseExtensions(lines)
	for _, o := range offers {
		switch {
		case o.name != deflateName || !o.acceptable():
		case slices.ContainsFunc(o.params, func(p param) bool { return p.name == "server_max_window_bits" }):
			return deflateResponse + "; server_max_window_bits=15" // RFC 7692, section 7.1.2.1
		default:
			return deflateResponse
		}
	}
	return ""
}

// KeepsContext reports whether a User-Agent belongs to Safari 15.0 to 15.3, or to another
// browser on these versions of iOS. They ignore client_no_context_takeover, so an edge
// cannot decompress their second message.
func KeepsContext(userAgent string) bool {
	if !strings.Contains(userAgent, "AppleWebKit/605.") {
		return false
	}
	for _, prefix := range []string{" Version/15.", " OS 15_"} {
		if _, minor, _ := strings.Cut(userAgent, prefix); minor != "" && minor[0] >= '0' && minor[0] <= '3' {
			return true
		}
	}
	return false
}

// extension is one element of Sec-WebSocket-Extensions.
type extension struct {
	name   string
	params []param
}

type param struct {
	name, value string
	given       bool // it has a value
}

// acceptable reports whether [AcceptDeflate] accepts an offer.
func (e extension) acceptable() bool {
	seen := map[string]bool{}
	for _, p := range e.params {
		if seen[p.name] {
			return false
		}
		seen[p.name] = true
		switch p.name {
		case "server_no_context_takeover", "client_no_context_takeover":
			if p.given {
				return false
			}
		case "server_max_window_bits": // the server always uses the maximum of 15
			if p.value != "15" {
				return false
			}
		case "client_max_window_bits": // all values are valid; without a value it is only a hint
			if p.given && !windowBits(p.value) {
				return false
			}
		default:
			return false
		}
	}
	return true
}

// windowBits reports whether a value is 8 to 15, without leading zeros.
func windowBits(value string) bool {
	bits, err := strconv.ParseUint(value, 10, 8)
	return err == nil && value[0] != '0' && bits >= 8 && bits <= 15
}

// maxOffers is the maximum number of extensions in a header, and of parameters in each.
// Clients send one or two.
const maxOffers = 32

// parseExtensions parses the lines of a header with the grammar of RFC 6455, section 9.1.
// It returns false above [maxOffers].
func parseExtensions(lines []string) (all []extension, ok bool) {
	for _, line := range lines {
		p := scanner{rest: line}
		for more := true; more; more = p.skip(',') {
			p.space()
			if p.rest == "" || p.rest[0] == ',' {
				continue // an empty element
			}
			e, ok := p.extension()
			if !ok || len(all) == maxOffers {
				return nil, false
			}
			all = append(all, e)
		}
		if p.rest != "" {
			return nil, false
		}
	}
	return all, true
}

// scanner reads a header line from left to right.
type scanner struct{ rest string }

func (s *scanner) space() { s.rest = strings.TrimLeft(s.rest, " \t") }

// skip skips a separator with the space before it. It returns false if there is none.
func (s *scanner) skip(separator byte) bool {
	s.space()
	if s.rest == "" || s.rest[0] != separator {
		return false
	}
	s.rest = s.rest[1:]
	return true
}

func (s *scanner) extension() (e extension, ok bool) {
	if e.name, ok = s.token(); !ok {
		return e, false
	}
	for s.skip(';') {
		var p param
		if p.name, ok = s.token(); !ok || len(e.params) == maxOffers {
			return e, false
		}
		if p.given = s.skip('='); p.given {
			if p.value, ok = s.value(); !ok {
				return e, false
			}
		}
		e.params = append(e.params, p)
	}
	return e, true
}

// token reads a token as defined in RFC 7230.
func (s *scanner) token() (string, bool) {
	s.space()
	end := 0
	for end < len(s.rest) && isTokenByte(s.rest[end]) {
		end++
	}
	t := s.rest[:end]
	s.rest = s.rest[end:]
	return t, end > 0
}

// value reads a token, or a quoted string that contains a token.
func (s *scanner) value() (string, bool) {
	s.space()
	quoted, ok := strings.CutPrefix(s.rest, `"`)
	if !ok {
		return s.token()
	}
	var unquoted strings.Builder
	for i := 0; i < len(quoted); i++ {
		switch c := quoted[i]; {
		case c == '"':
			s.rest = quoted[i+1:]
			return unquoted.String(), unquoted.Len() > 0
		case c == '\\' && i+1 < len(quoted) && isTokenByte(quoted[i+1]):
			i++
			unquoted.WriteByte(quoted[i])
		case isTokenByte(c):
			unquoted.WriteByte(c)
		default:
			return "", false
		}
	}
	return "", false
}

func isTokenByte(c byte) bool {
	switch {
	case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9':
		return true
	default:
		return strings.IndexByte("!#$%&'*+-.^_`|~", c) >= 0
	}
}
