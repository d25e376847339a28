package phx

import (
	"unicode/utf16"
	"unicode/utf8"
)

// Term is one JSON term as JSON text. Replies contain it unchanged, because Phoenix
// clients can use any term as a ref. Strings have one canonical form, whatever escapes
// the client used. Therefore equal strings are equal Terms, and the string "1" differs
// from the number 1. Other terms are compared by their text.
type Term string

// Null is JSON's null.
const Null Term = "null"

// Text returns the term of a string. Bytes that are not UTF-8 become U+FFFD.
func Text(s string) Term { return Term(AppendText(make([]byte, 0, len(s)+2), s)) }

// AppendText appends the term of a string to b.
func AppendText(b []byte, s string) []byte { return appendQuoted(b, s) }

// Text returns the string value of t, and whether t is a string. Like encoding/json, it
// reads U+FFFD for half a surrogate pair and for bytes that are not UTF-8.
func (t Term) Text() (string, bool) {
	if len(t) < 2 || t[0] != '"' || t[len(t)-1] != '"' {
		return "", false
	}

	s := string(t[1 : len(t)-1])
	if isLiteral(s) {
		return s, true
	}
	text, ok := unquote(make([]byte, 0, len(s)), s)
	return string(text), ok
}

// isLiteral reports whether the text between the quotes of a string is also its value.
func isLiteral(s string) bool {
	var bits byte
	for i := range len(s) {
		if s[i] < ' ' || s[i] == '"' || s[i] == '\\' {
			return false
		}
		bits |= s[i]
	}
	return bits < utf8.RuneSelf || utf8.ValidString(s)
}

// header returns t in the format of a binary frame's header, which is that of Elixir's
// to_string: null is the empty string, and numbers and booleans are their text. Arrays
// and objects have no such format.
func (t Term) header() (string, bool) {
	switch {
	case t == Null || t == "":
		return "", true
	case t[0] == '[' || t[0] == '{':
		return "", false
	case t[0] != '"':
		return string(t), true
	}
	return t.Text()
}

// token is a term in the format of a frame.
type token struct {
	raw  []byte
	form form
}

type form uint8

const (
	verbatim form = iota // canonical JSON text
	escaped              // a JSON string with escapes
	plain                // a string without quotes
)

func (t token) appendTo(b []byte) []byte {
	switch t.form {
	case verbatim:
		return append(b, t.raw...)
	case escaped:
		text, _ := unquote(make([]byte, 0, len(t.raw)), t.raw[1:len(t.raw)-1]) // the scanner has checked it
		return appendQuoted(b, text)
	default:
		return appendQuoted(b, t.raw)
	}
}

// appendQuoted appends s as a JSON string with as few escapes as possible.
func appendQuoted[S ~string | ~[]byte](b []byte, s S) []byte {
	const hex = "0123456789abcdef"
	b = append(b, '"')
	done := 0
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c >= utf8.RuneSelf {
			if _, n := decodeRune(s[i:]); n > 1 {
				i += n - 1
				continue
			}
		} else if c >= ' ' && c != '"' && c != '\\' {
			continue
		}

		b = append(b, s[done:i]...)
		done = i + 1
		switch {
		case c < ' ':
			b = append(b, '\\', 'u', '0', '0', hex[c>>4], hex[c&0xf])
		case c >= utf8.RuneSelf:
			b = utf8.AppendRune(b, utf8.RuneError)
		default:
			b = append(b, '\\', c)
		}
	}
	return append(append(b, s[done:]...), '"')
}

// decodeRune is [utf8.DecodeRune] for both kinds of text.
func decodeRune[S ~string | ~[]byte](s S) (rune, int) {
	return utf8.DecodeRuneInString(string(s[:min(len(s), utf8.UTFMax)]))
}

// unquote appends the value of a JSON string, which is given without quotes. It returns nil
// and false if s is not the content of a string.
func unquote[S ~string | ~[]byte](b []byte, s S) ([]byte, bool) {
	for i := 0; i < len(s); {
		r, n := rune(s[i]), 1
		switch {
		case r < ' ' || r == '"':
			return nil, false
		case r == '\\':
			r, n = unescape(s[i:])
			if n == 0 {
				return nil, false
			}
		case r >= utf8.RuneSelf:
			r, n = decodeRune(s[i:])
		}
		b = utf8.AppendRune(b, r) // U+FFFD for a surrogate
		i += n
	}
	return b, true
}

// unescape reads the escape sequence at the start of s. It returns the character and the
// length of the sequence, or 0 if it is invalid. For half a pair, it returns the surrogate.
func unescape[S ~string | ~[]byte](s S) (rune, int) {
	if len(s) < 2 {
		return 0, 0
	}
	switch c := s[1]; c {
	case '"', '\\', '/':
		return rune(c), 2
	case 'b':
		return '\b', 2
	case 'f':
		return '\f', 2
	case 'n':
		return '\n', 2
	case 'r':
		return '\r', 2
	case 't':
		return '\t', 2
	}

	const one, two = len(`\u0000`), len(`\u0000\u0000`)
	first, ok := codeUnit(s)
	if !ok {
		return 0, 0
	}
	if utf16.IsSurrogate(first) {
		second, _ := codeUnit(s[one:])
		if r := utf16.DecodeRune(first, second); r != utf8.RuneError {
			return r, two
		}
	}
	return first, one
}

// codeUnit reads \uXXXX at the start of s.
func codeUnit[S ~string | ~[]byte](s S) (rune, bool) {
	if len(s) < 6 || s[0] != '\\' || s[1] != 'u' {
		return 0, false
	}

	var r rune
	for i := 2; i < 6; i++ {
		c := s[i]
		switch {
		case c >= '0' && c <= '9':
			c -= '0'
		case c >= 'a' && c <= 'f':
			c -= 'a' - 10
		case c >= 'A' && c <= 'F':
			c -= 'A' - 10
		default:
			return 0, false
		}
		r = r<<4 | rune(c)
	}
	return r, true
}
