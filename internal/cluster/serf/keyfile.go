package serf

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// NewKey returns a new key in the format of settings and files: 32 random bytes in
// base64.
func NewKey() string {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	return base64.StdEncoding.EncodeToString(key)
}

// FormatKeys returns the content of a key file. The first key encrypts.
func FormatKeys(keys ...string) string {
	return "# Gossip keys, one per line. The first key encrypts, and all keys decrypt. skein keys rotate rewrites this file.\n" +
		strings.Join(keys, "\n") + "\n"
}

// writeKeys replaces the file in one step. If the process is killed, the file contains
// either the old keys or the new ones.
func writeKeys(path string, keys [][]byte) (err error) {
	encoded := make([]string, len(keys))
	for i, key := range keys {
		encoded[i] = base64.StdEncoding.EncodeToString(key)
	}

	f, err := newBeside(path)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name()) //nolint:errcheck // after a rename, it does not exist any more

	_, err = f.WriteString(FormatKeys(encoded...))
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("write the key file: %w", err)
	}
	return nil
}

// probeKeys reports why the file cannot be replaced, or nil if it can.
func probeKeys(path string) error {
	f, err := newBeside(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// newBeside creates a file in the folder of another file. Only its owner can read it.
func newBeside(path string) (*os.File, error) {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return nil, fmt.Errorf("the folder of the key file is not writable: %w", err)
	}
	return f, nil
}
