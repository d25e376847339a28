package keyfile

import (
	"encoding/base64"
	"encoding/binary"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf16"
)

// Text converts a file to UTF-8 with the line ends of Unix and without byte order marks. It
// recognizes UTF-16, which PowerShell writes, by its content: keys are ASCII, and
// random bytes can begin like a mark.
func Text(data []byte) string {
	text := string(data)
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		units, ascii := make([]uint16, len(data)/2), 0
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
			if units[i] > 0 && units[i] < unicode.MaxASCII {
				ascii++
			}
		}
		if 2*ascii > len(units) {
			text = string(utf16.Decode(units))
		}
	}

	return strings.NewReplacer("\ufeff", "", "\r\n", "\n", "\r", "\n").Replace(text)
}

var (
	comment = regexp.MustCompile(`(?m)^[ \t]*(#|// ).*`)
	// A password can contain "=", so only names that are usual for keys count.
	variable = regexp.MustCompile(`^(export +)?([A-Z0-9_]*(KEY|SECRET|TOKEN|PASSWORD|JWK|JWT|CERT)[A-Z0-9_]*|[a-z_.-]*(key|secret|password)(_base)?) *(=|: )\s*([^=\s])`)
	quoted   = regexp.MustCompile(`(?s)^(?:"(.*)"|'(.*)'|“(.*)”)(?: +#[^\n]*)?$`)
)

// Value returns the [Text] of a file without what surrounds a value in a file of settings:
// spaces, comment lines, the name of a variable, and quotes.
func Value(data []byte) string {
	text := Trim(Text(data))
	if rest := Trim(comment.ReplaceAllString(text, "")); rest != "" { // a password can begin with #
		text = rest
	}
	return quoted.ReplaceAllString(variable.ReplaceAllString(text, "$7"), "$1$2$3")
}

// Trim removes spaces and invisible characters, which come with text that is copied from a
// web page, from both ends.
func Trim(text string) string {
	return strings.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) })
}

var escapedSpace = regexp.MustCompile(`\\+[nrt]|%0[AaDd]|%20|&#(1[03]|x0?[AaDd]);|<br ?/?>|["']\s*\+\s*["']`)

// unescape undoes what JSON, URLs, XML and source code do to PEM and base64.
func unescape(text string) string {
	return strings.NewReplacer(`\/`, "/", `\u002B`, "+", `\u002b`, "+", "%2B", "+", "%2b", "+", "%2F", "/", "%2f", "/", "%3D", "=", "%3d", "=").
		Replace(escapedSpace.ReplaceAllString(text, "\n"))
}

// Base64 decodes text in either alphabet, with or without padding and line breaks.
func Base64(text string) ([]byte, bool) {
	text = strings.TrimRight(text, "=\r\n")
	for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
		if decoded, err := encoding.DecodeString(text); err == nil {
			return decoded, true
		}
	}
	return nil, false
}
