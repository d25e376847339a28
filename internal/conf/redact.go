package conf

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// People do not escape their passwords, so a password ends at the last @. A user without
	// a password is usually a token.
	urlPassword  = regexp.MustCompile(`(?s)://(?:[^/:]*:(.+)|([^/].*[^/]))@`)
	urlParameter = regexp.MustCompile(`(?i)[?&][\w.-]*(?:pass|pwd|secret|token|key|sig|auth|credential|code|jwt)[\w.-]*=([^&]+)`)
	// Without a name, a parameter is probably the rest of a secret that contains &.
	namelessParameter = regexp.MustCompile(`&([^&=]+(?:&[^&=]*)*)$`)

	anyLogin     = regexp.MustCompile(`://([^/?:]*):?([^/?]*)@`)
	anyParameter = regexp.MustCompile(`[?&](?:[^&=]*=)?([^&]*)`)

	// Only in quotes can a URL have spaces.
	urlInText = regexp.MustCompile(`"[\w+.:-]+://(?:[^"\\\n]|\\.)*"|://\S+`)
)

// Redact returns a URL without its password, and without the values of parameters such as
// token. The URL does not have to be valid. Other text is returned unchanged.
func Redact(url string) string {
	if !strings.Contains(url, "://") {
		return url
	}
	if urlParameter.MatchString(url) {
		return mask(url, hidden, urlPassword, urlParameter, namelessParameter)
	}
	return mask(url, hidden, urlPassword)
}

// RedactText applies [Redact] to each URL in a message.
func RedactText(message string) string { return replaceURLs(message, Redact) }

// RedactForTraces hides the user, the password and the values of all parameters in the URLs of a text, as
// OpenTelemetry's conventions prescribe. More people read traces than the configuration.
func RedactForTraces(text string) string {
	return replaceURLs(text, func(url string) string { return mask(url, "REDACTED", anyLogin, anyParameter) })
}

func replaceURLs(text string, replace func(url string) string) string {
	return urlInText.ReplaceAllStringFunc(text, func(found string) string {
		url := strings.TrimRight(found, `":`)
		return replace(url) + found[len(url):]
	})
}

// mask writes mark in place of the groups that the patterns capture in a URL.
func mask(url, mark string, patterns ...*regexp.Regexp) string {
	secret := make([]bool, len(url)) // the matches overlap if a secret contains @ or ?
	for _, pattern := range patterns {
		for _, match := range pattern.FindAllStringSubmatchIndex(url, -1) {
			for group := range slices.Chunk(match[2:], 2) {
				for i := group[0]; i < group[1]; i++ {
					secret[i] = true
				}
			}
		}
	}

	var shown strings.Builder
	for i := range secret {
		if !secret[i] {
			shown.WriteByte(url[i])
		} else if !secret[i-1] {
			shown.WriteString(mark)
		}
	}
	return shown.String()
}
