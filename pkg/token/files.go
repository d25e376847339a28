package token

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// file contains the keys from the last successful reading of a key file.
type file struct {
	modified time.Time
	size     int64
	keys     []*key

	complaint string // why the file could not be read since; empty if it could
}

// readFiles reads all key files and returns all errors.
func (v *Verifier) readFiles() error {
	var errs []error
	for _, path := range v.config.Keys {
		f, err := readVerifying(path, nil)
		if err != nil {
			errs = append(errs, fmt.Errorf("token-keys: %w", err))
			continue
		}
		v.files[path] = f
	}
	return errors.Join(errs...)
}

// rereadFiles reads the files that have changed. If a file cannot be read, its last valid
// keys remain, and each call tries again.
func (v *Verifier) rereadFiles(ctx context.Context) {
	changed := false
	for _, path := range v.config.Keys {
		before := v.files[path]
		f, err := readVerifying(path, before)
		if err != nil {
			v.counts.fileFailures.Add(1)
			if before.complaint != err.Error() {
				before.complaint = err.Error()
				v.log.WarnContext(ctx, "cannot read the token key file, keeping its last keys", "file", path, "error", err)
			}
			continue
		}
		before.complaint = ""
		if f != before {
			v.files[path], changed = f, true
			v.log.InfoContext(ctx, "token key file reloaded", "file", path, "keys", len(f.keys))
		}
	}
	if changed {
		v.publish()
	}
}

// readVerifying is [readFile] for processes that only verify tokens. They should not have
// private keys.
func readVerifying(path string, before *file) (*file, error) {
	f, err := readFile(path, before)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(f.keys, (*key).asymmetricPrivate) {
		return nil, fmt.Errorf("%s: contains a private key; use the file of its public key", path)
	}
	return f, nil
}

var publicName = regexp.MustCompile(`(?i)\.pub$|(^|[._-])pub(lic)?[._-]?(key|pem|hex|b64|bin)\b`)

// readFile reads the keys of a file, or returns before if the file has not changed.
func readFile(path string, before *file) (*file, error) {
	info, statErr := keyfile.Stat(path) // first, so that the next call notices a change during the reading
	if statErr == nil && before != nil && before.modified.Equal(info.ModTime()) && before.size == info.Size() {
		return before, nil
	}
	text, err := keyfile.Read(path)
	if err := cmp.Or(err, statErr); err != nil {
		return nil, err
	}
	keys, err := readKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	// Only the name distinguishes the 32 bytes of an Ed25519 key from a secret.
	if keys[0].verifies("HS256") && publicName.MatchString(filepath.Base(path)) {
		return nil, fmt.Errorf("%s: has the name of a public key, but no key as PEM or JWK; if it is a secret, rename the file", path)
	}
	return &file{modified: info.ModTime(), size: info.Size(), keys: keys}, nil
}
