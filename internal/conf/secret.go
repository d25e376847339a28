package conf

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// hidden stands for a secret in all output.
const hidden = "(secret)"

// barePassword matches a URL with a missing or mistyped scheme.
var barePassword = regexp.MustCompile(`(?s)^([^:]*:).+@`)

// unknownKey returns the printable form of a key in a file. Without a space after its colon, it includes the value.
func unknownKey(key string, resemblesOption bool) string {
	rest := ""
	if end := strings.IndexAny(key, ":="); end >= 0 {
		key, rest = key[:end], key[end:end+1]+"..."
	}

	if resemblesOption {
		return key + rest
	}
	return keyfile.Misplaced(key) + rest
}

// redact returns the printable form of a value of this option.
func (o *option) redact(value string) string {
	if o.tag.Get("secret") == "file" { // people give the secret itself instead of its file
		return keyfile.Name(value)
	}
	return Redact(value)
}

// conceal removes the secrets of opts from a message.
func conceal(message string, opts []*option) string { return RedactText(concealValues(message, opts)) }

func concealValues(message string, opts []*option) string {
	for _, o := range opts {
		if o.isTable() {
			for i := range o.field.Len() {
				message = concealValues(message, columns(o.field.Index(i)))
			}
			continue
		}
		for _, value := range o.values() {
			message = o.conceal(message, value)
		}
	}
	return message
}

// conceal removes the secret part of a value of this option from a message.
func (o *option) conceal(message, value string) string {
	const minSecret = 8 // without quotes, a shorter one looks like a part of a word
	shown := o.redact(value)
	switch {
	case value == "":
	case o.secret:
		shown = hidden
	case shown == value && !strings.Contains(o.name, "topics"):
		shown = barePassword.ReplaceAllString(value, "${1}"+hidden+"@")
	}

	message = strings.ReplaceAll(message, strconv.Quote(value), strconv.Quote(shown))
	if len(value) < minSecret {
		return message
	}
	return strings.ReplaceAll(message, value, shown)
}
