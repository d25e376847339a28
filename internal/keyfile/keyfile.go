// Package keyfile reads the files that contain keys, certificates and secrets, in the
// forms in which editors, shells and identity providers save them. It also recognizes placeholders
// and public example keys.
//
// No error of this package contains a secret, not even if an option has the secret itself
// instead of the name of its file.
package keyfile

import (
	"cmp"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// maxBytes is the maximum size of a file. The authorities of a whole system need 250 KB.
const maxBytes = 4 << 20

// hidden replaces a value that may be a secret.
const hidden = "(secret)"

var usualName = regexp.MustCompile(`^(/[a-z_.-]+)+$|(?i)^[^\n=]{1,200}\.(pem|keys?|pub|crt|ce?rt?|der|json|jwks?|txt|env|secret)$`)

// Name returns the printable form of an option that should name a file. It hides the value
// unless that begins with an existing file or folder, or looks like a usual name.
func Name(path string) string {
	rest := strings.TrimLeft(path, "/")
	first, _, _ := strings.Cut(filepath.ToSlash(rest), "/")
	_, err := os.Lstat(path[:len(path)-len(rest)] + first)
	if err == nil || path == "" || usualName.MatchString(path) {
		return path
	}
	return hidden
}

var (
	longWord = regexp.MustCompile(`[\w+/=-]{16,}`)
	fileName = regexp.MustCompile(`^([\w./~-]+\.(?i:ya?ml|json|toml|conf|env|pem|keys?|pub|crt)|` +
		`[.~]*(/[a-z][a-z\d_.-]{0,14})+/?)$`)
)

// Misplaced returns the printable form of an unknown key or a stray argument. It hides a text with
// a long word that has digits or mixed case, as generated secrets do and the names of options do not.
// The name of a file is always shown.
func Misplaced(text string) string {
	if fileName.MatchString(text) {
		return text
	}

	for _, word := range longWord.FindAllString(text, -1) {
		mixedCase := word != strings.ToLower(word) && word != strings.ToUpper(word)
		if strings.ContainsAny(word, "0123456789") || mixedCase {
			return hidden
		}
	}
	return text
}

// printableError removes a path that may be a secret from an error of package os.
func printableError(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok && Name(e.Path) == hidden {
		return fmt.Errorf("%w (the value is hidden, because it may be a secret); save the key in a file, and give the name of that file", e.Err)
	}
	return err
}

// Read returns the unchanged content of a key file.
func Read(path string) ([]byte, error) {
	f, err := os.Open(path) //nolint:gosec // the operator names the file
	if err != nil {
		return nil, printableError(err)
	}
	defer f.Close() //nolint:errcheck // only read

	data, err := io.ReadAll(io.LimitReader(f, maxBytes+1))
	if len(data) > maxBytes {
		return nil, fmt.Errorf("%s: has more than %d bytes", path, maxBytes)
	}
	return data, err
}

// readChecked is [Read] with [CheckSecret].
func readChecked(path string) ([]byte, error) {
	data, err := Read(path)
	if err != nil {
		return nil, err
	}
	if err := CheckSecret(Value(data)); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return data, nil
}

// Secret reads a file that contains one password or API key. See [Value].
func Secret(path string) (string, error) {
	data, err := readChecked(path)
	if err != nil {
		return "", err
	}

	secret := Value(data)
	switch {
	case secret == "":
		return "", fmt.Errorf("%s: is empty", path)
	case strings.ContainsAny(secret, "\n\x00"):
		return "", fmt.Errorf("%s: must contain one key or secret, as one line of text", path)
	}
	return secret, nil
}

// CutOff reports whether a file ends inside of a PEM block, which [PEM] would skip.
func CutOff(path string) (bool, error) {
	data, err := Read(path)
	text := comment.ReplaceAllString(Text(data), "")
	_, block, begun := strings.CutLast(text, "-----BEGIN")
	return begun && !endOfBlock.MatchString(block), err
}

var endOfBlock = regexp.MustCompile(`-----END [A-Z0-9 ]+-----`)

// PEM reads the certificates and keys of a file, and returns them as PEM for package tls.
// Like that package, it skips damaged blocks between valid ones. The result is empty if
// the file has no key material.
func PEM(path string) ([]byte, error) {
	data, err := Read(path)
	if err != nil {
		return nil, err
	}

	found, err := Find(data)
	err = cmp.Or(err, CheckSecret(Value(data)))
	if err != nil && len(found.Blocks) == 0 {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	var text []byte
	for _, block := range found.Blocks {
		text = append(text, pem.EncodeToMemory(block)...)
	}
	return text, nil
}
