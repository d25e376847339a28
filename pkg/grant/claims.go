package grant

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// UserClaim is the usual claim that names the user.
const UserClaim = "sub"

// check reports whether Skein knows a claim, and returns an error if its value could allow
// more than the issuer meant. Therefore null is not the same as a missing claim. value is
// nil for a claim that is given twice.
func check(name string, value json.RawMessage) (known bool, err error) {
	want := ""
	switch name {
	case "exp", "nbf":
		// Laravel Passport writes these numbers as strings.
		var seconds json.Number
		if err := json.Unmarshal(value, &seconds); err != nil || seconds == "" {
			want = "a time in seconds since 1970"
		}
	case "topics", "push":
		if !bytes.HasPrefix(value, []byte("[")) {
			want = "a list of topics"
		}
	case UserClaim, "iss", "aud", "iat":
	default:
		return false, nil
	}

	if want != "" || value == nil {
		return true, invalid(name, want, value)
	}
	return true, nil
}

// invalid returns the error for a claim. The value of a claim that is given twice is nil, which json.Compact rejects.
func invalid(name, want string, value json.RawMessage) error {
	var compact bytes.Buffer
	if err := json.Compact(&compact, value); err != nil {
		return fmt.Errorf("%w: claim %s is given twice", ErrInvalid, name)
	}
	return fmt.Errorf("%w: claim %s: must be %s, got %.100s", ErrInvalid, name, want, &compact)
}

// Claims returns the known claims of a claim set by their exact name. Package
// encoding/json alone would accept "Topics" for "topics", take the last of two
// claims with one name, and treat null as absent: each of these can allow more
// than the issuer of the token meant. Every error is an [ErrInvalid].
func Claims(set []byte) (map[string]json.RawMessage, error) {
	claims, err := members(set)
	if err != nil {
		return nil, fmt.Errorf("%w: claims: %w", ErrInvalid, err)
	}

	for name, value := range claims {
		known, err := check(name, value)
		if err != nil {
			return nil, err
		}
		if !known {
			delete(claims, name)
		}
	}
	return claims, nil
}

// Claim returns the value of a claim as JSON, or nil if it is missing or given twice. Dots
// in the name select a member of an object, unless they are part of a name, as in a URL.
func (g *Grant) Claim(name string) json.RawMessage {
	value, _ := find(g.Claims, name)
	return value
}

// Text returns a [Grant.Claim] that is a string or a whole number, and otherwise "".
func (g *Grant) Text(name string) string {
	text, _ := textOf(g.Claim(name))
	return text
}

// find returns the member with the whole name. If there is none, it splits the name at each dot, the last one first,
// and looks for the rest within the member before that dot.
func find(object []byte, name string) (value json.RawMessage, given bool) {
	all, err := members(object)
	if err != nil {
		return nil, false
	}

	value, given = all[name]
	for i := len(name) - 1; i > 0 && !given; i-- {
		if name[i] == '.' {
			value, given = find(all[name[:i]], name[i+1:])
		}
	}
	return value, given
}

// textOf keeps the digits of a number, because ids can be too large for a float64.
func textOf(value json.RawMessage) (text string, ok bool) {
	if bytes.HasPrefix(value, []byte(`"`)) {
		err := json.Unmarshal(value, &text)
		return text, err == nil
	}

	text = strings.TrimSuffix(string(value), ".0")
	if text == "" || strings.Trim(text, "-0123456789") != "" {
		return "", false
	}
	return text, true
}

// members reads a JSON object. The value of a repeated name is nil.
func members(object []byte) (map[string]json.RawMessage, error) {
	if !utf8.Valid(object) {
		return nil, errors.New("must be UTF-8")
	}

	// As package json does, it accepts the escape of half a surrogate pair. It reads a buffer without a copy.
	d := jsontext.NewDecoder(bytes.NewBuffer(object), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	first, err := d.ReadToken()
	if err != nil {
		return nil, fmt.Errorf("must be a JSON object: %w", err)
	}
	if first.Kind() != '{' {
		return nil, errors.New("must be a JSON object")
	}

	all := map[string]json.RawMessage{}
	for d.PeekKind() == '"' {
		token, err := d.ReadToken()
		if err != nil {
			return nil, err
		}
		name := token.String()

		value, err := d.ReadValue()
		if err != nil {
			return nil, err
		}
		if _, twice := all[name]; twice {
			value = nil
		}
		all[name] = bytes.Clone(value)
	}

	if _, err := d.ReadToken(); err != nil { // the closing brace
		return nil, err
	}
	if _, err := d.ReadToken(); !errors.Is(err, io.EOF) {
		return nil, errors.New("must be one JSON object, and nothing after it")
	}
	return all, nil
}
