package conf

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// hidden stands for a secret in all output.
const hidden = "(secret)"

var (
	// People do not escape their passwords, so a password ends at the last @. A user without
	// a password is usually a token.
	urlPassword  = regexp.MustCompile(`(?s)://(?:[^/:]*:(.+)|([^/].*[^/]))@`)
	urlParameter = regexp.MustCompile(`(?i)[?&][\w.-]*(?:pass|pwd|secret|token|key|sig|auth|credential|code|jwt)[\w.-]*=([^&"]+)`)
	urlInText    = regexp.MustCompile(`://\S+`)
	// A URL with a missing or mistyped scheme.
	barePassword = regexp.MustCompile(`(?s)^([^:]*:).+@`)
)

// Redact returns a URL without its password, and without the values of parameters such as
// token. The URL does not have to be valid. Other text is returned unchanged.
func Redact(url string) string {
	if !strings.Contains(url, "://") {
		return url
	}
	secret := make([]bool, len(url)) // the matches overlap if a secret contains @ or ?
	for _, match := range append(urlPassword.FindAllStringSubmatchIndex(url, 1), urlParameter.FindAllStringSubmatchIndex(url, -1)...) {
		for group := range slices.Chunk(match[2:], 2) {
			for i := group[0]; i < group[1]; i++ {
				secret[i] = true
			}
		}
	}
	var shown strings.Builder
	for i := range secret {
		if !secret[i] {
			shown.WriteByte(url[i])
		} else if !secret[i-1] {
			shown.WriteString(hidden)
		}
	}
	return shown.String()
}

// RedactText applies [Redact] to each URL in a message.
func RedactText(message string) string { return urlInText.ReplaceAllStringFunc(message, Redact) }

// redact returns the printable form of a value of this option.
func (o *option) redact(value string) string {
	if o.tag.Get("secret") == "file" { // people give the secret itself instead of its file
		return keyfile.Name(value)
	}
	return Redact(value)
}

// conceal removes the secrets of opts from a message.
func conceal(message string, opts []*option) string {
	for _, o := range opts {
		if o.isTable() {
			for i := range o.field.Len() {
				message = conceal(message, columns(o.field.Index(i)))
			}
			continue
		}
		for _, value := range o.values() {
			message = o.conceal(message, value)
		}
	}
	return RedactText(message)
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
