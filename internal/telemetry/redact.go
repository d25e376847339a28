package telemetry

import (
	"encoding/base64"
	"net/url"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"
)

// concealedError has a text without the secrets in that of its cause.
type concealedError struct {
	text  string
	cause error
}

// Error implements error.
func (e concealedError) Error() string { return e.text }

// Unwrap allows [errors.Is] and [errors.As].
func (e concealedError) Unwrap() error { return e.cause }

// withoutHeaders removes the values of the headers for a collector from its error, because gateways
// quote a key that they reject.
func withoutHeaders(err error) error {
	if err == nil {
		return nil
	}

	text := err.Error()
	for _, signal := range []string{"", traces + "_", metrics + "_"} {
		for header := range strings.SplitSeq(os.Getenv("OTEL_EXPORTER_OTLP_"+signal+"HEADERS"), ",") {
			_, value, _ := strings.Cut(header, "=")
			for _, secret := range secretsIn(value) {
				text = conceal(text, secret)
			}
		}
	}
	return concealedError{text, err}
}

// secretsIn returns the forms in which a collector may quote the value of a header.
func secretsIn(value string) []string {
	if plain, err := url.PathUnescape(value); err == nil {
		value = plain
	}

	words := strings.Fields(value)
	if len(words) < 2 {
		return words
	}
	hasScheme := strings.EqualFold(words[0], "Basic") || strings.EqualFold(words[0], "Bearer")
	if !hasScheme {
		return words
	}

	if login, err := base64.StdEncoding.DecodeString(words[1]); err == nil {
		if _, password, _ := strings.Cut(string(login), ":"); password != "" && utf8.Valid(login) {
			words = append(words, password)
		}
	}
	return words[1:]
}

// conceal replaces a secret in text. A secret of 4 to 7 bytes is replaced only as a whole word. A shorter one stays,
// because replacing a value such as 1 would garble addresses.
func conceal(text, secret string) string {
	const hidden = "(secret)"
	switch {
	case len(secret) >= 8 || !utf8.ValidString(secret):
		return strings.ReplaceAll(text, secret, hidden)
	case len(secret) < 4:
		return text
	}
	word := regexp.MustCompile(`(^|[^\pL\pN])` + regexp.QuoteMeta(secret) + `($|[^\pL\pN])`)
	return word.ReplaceAllString(text, "${1}"+hidden+"$2")
}
