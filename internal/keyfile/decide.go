package keyfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
)

// This file decides whether a text can be a secret. Skein and a backend that read the same wrong text
// work together, so nobody else would notice. But a wrong rejection stops a server, so only a text that
// is clearly something else is an error, and a doubt is a warning. Neither quotes the text.
//
// The danger is that a file in which [Find] sees no key counts as a shared secret. If a failed download leaves an error
// page in place of a public key, everybody who knows that page can sign tokens. The functions whose names begin with
// Check return the errors, and [Doubt] and [FileDoubt] return the warnings.

var (
	errPlaceholder = errors.New("has an unexpanded placeholder instead of a secret; " +
		"Skein fills in no variable or template here, so give it the secret itself")
	errEncrypted = errors.New("is still encrypted; decrypt it before Skein reads it")
	errReplaced  = errors.New("had public keys, and now has a shared secret; restore the keys, " +
		"or confirm the change with skein config reload or SIGHUP")
)

// CheckSecret returns an error if a value cannot be a secret, wherever it comes from.
func CheckSecret(value string) error {
	switch {
	case isPlaceholder(value):
		return errPlaceholder
	case encrypted.MatchString(value):
		return errEncrypted
	}
	return nil
}

// expectation is what the name or the past of a file says about its content. The more it points to public
// keys, the fewer texts pass as a secret.
type expectation int

const (
	anything   expectation = iota
	someKey                // People also give such a name to the file of a passphrase.
	publicKeys             // A secret is unlikely.
)

// These patterns match the names of files. publicKeyName leaves no doubt, as with "jwt.pub", so it alone can forbid
// every secret. publishedName only suggests what an identity provider publishes, as with "jwks.json" or "certs".
// formatName tells nothing but the format, as with "key.pem".
var (
	publicKeyName = regexp.MustCompile(`(?i)\.pub$|(^|[._-])pub(lic)?[._-]?(key|pem|hex|b64|bin)\b`)
	secretName    = regexp.MustCompile(`(?i)secret|pass(w|phrase)|hmac|hs(256|384|512)`)
	publishedName = regexp.MustCompile(`(?i)jwk|keys\.json$|(^|[._-])(public|certs?|certificates?|crt|cer)($|\.|.keys?)`)
	formatName    = regexp.MustCompile(`(?i)\.(json|pem|der)($|\.)`)
)

func expectedIn(path string) expectation {
	switch name := filepath.Base(path); {
	case secretName.MatchString(name):
		return anything
	case publishedName.MatchString(name) || publicKeyName.MatchString(name):
		return publicKeys
	case formatName.MatchString(name):
		return someKey
	}
	return anything
}

// otherText names what a value is instead of a key, or returns "" if it may be a secret. A long line of random
// characters makes it a secret, whatever surrounds that line. A sentence can be a passphrase, so it is suspect only
// where public keys are expected.
func otherText(value string, expected expectation) string {
	value = plain(value)
	switch {
	case hasGeneratedLine(value): // The other lines are remarks.
	case markup.MatchString(value):
		return "markup"
	case isFailure(value):
		return "an error message"
	case isPath(value):
		return "the path of a file"
	case expected == publicKeys && isSentence(value) && !isWordList(value):
		return "a sentence"
	}
	return ""
}

// CheckFile returns an error if the content of a file is no key, and as a whole cannot be a secret either. A file
// with a key passes, whatever text surrounds it. For a damaged key, the error of [Find] says more than a guess about
// the text, so it takes precedence.
func CheckFile(path string, data []byte) error {
	value, expected := Value(data), expectedIn(path)
	problem := CheckSecret(value)
	if problem == nil && expected != anything {
		if other := otherText(value, expected); other != "" {
			problem = fmt.Errorf("is named like a public key, but contains %s, as after a failed download; "+
				"save the key again, or if this is a passphrase, call the file secret.key", other)
		}
	}
	if problem == nil {
		return nil
	}

	found, err := Find(data) // It is slow, so it comes last.
	if found.Found() {
		return nil
	}
	return cmp.Or(err, problem)
}

// CheckSecretName returns an error if the name of a file forbids verifying signatures with its content as a
// secret. Only the name distinguishes the 32 bytes of an Ed25519 key from a secret.
func CheckSecretName(path string) error {
	if publicKeyName.MatchString(filepath.Base(path)) {
		return errors.New("has the name of a public key, but no key as PEM or JWK; if it is a secret, rename the file")
	}
	return nil
}

type unattendedKey struct{}

// Unattended marks a reload that a changed file has caused, and that nobody has requested.
func Unattended(ctx context.Context) context.Context {
	return context.WithValue(ctx, unattendedKey{}, true)
}

// CheckReplacement is for a file that had public keys, and now has the secret in data. An [Unattended] reload always
// fails, because somebody must confirm such a change. A requested reload is that confirmation, but it still fails if
// the text does not look like a secret, because scripts also request a reload after a failed download.
func CheckReplacement(ctx context.Context, data []byte) error {
	if found, _ := Find(data); !found.Found() { // A JWK says itself that it is a secret.
		if other := otherText(Value(data), publicKeys); other != "" {
			return fmt.Errorf("had public keys, and now has %s, as after a failed download; restore the keys", other)
		}
	}

	if ctx.Value(unattendedKey{}) != nil {
		return errReplaced
	}
	return nil
}

// CheckRotation returns an error if ctx is [Unattended], and the new text in a file of secrets seems to be something
// else. A passphrase can resemble an error message, so a requested reload accepts it.
func CheckRotation(ctx context.Context, added string) error {
	if ctx.Value(unattendedKey{}) == nil {
		return nil
	}
	if other := otherText(Value([]byte(added)), anything); other != "" {
		return fmt.Errorf("now has %s, as after a failed download; restore the secret, "+
			"or if this is a passphrase, confirm it with skein config reload or SIGHUP", other)
	}
	return nil
}

// Doubtful begins each warning about a text that may be no secret.
const Doubtful = "has a secret that others may guess: it looks like "

// Doubt returns a warning about a value that may be no secret, or "".
func Doubt(value string) string {
	switch {
	case isPlaceholder(value) || resemblesPlaceholder(value):
		return Doubtful + "a placeholder"
	case encrypted.MatchString(value):
		return Doubtful + "an encrypted file"
	case sampleWords.MatchString(value) && readable(value):
		return Doubtful + "an example"
	}
	return ""
}

// FileDoubt is [Doubt] for the content of a file, in which each line can be a secret.
func FileDoubt(path string, data []byte) string {
	if found, err := Find(data); found.Found() || err != nil { // The reader of a key reports its damage.
		return ""
	}

	value, expected := Value(data), expectedIn(path)
	for _, part := range append([]string{value}, strings.Split(value, "\n")...) {
		part = Value([]byte(plain(part)))
		if warning := Doubt(part); warning != "" {
			return warning
		}
		if other := otherText(part, expected); other != "" {
			return Doubtful + other
		}
	}

	wordsForKey := expected == someKey && readable(value)
	if expected == publicKeys || wordsForKey {
		return Doubtful + "something that was saved instead of a public key, given the name of its file"
	}
	return ""
}
