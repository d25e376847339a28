package token

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// file contains the keys from the last successful reading of a key file. If the operator has commented them
// all out, it has no keys, and remembers the secrets only to recognize them.
type file struct {
	content

	data      []byte
	complaint string // why the file could not be read since; empty if it could
}

// FileProblem is a fault of a key file.
type FileProblem struct {
	File string
	Text string // begins with the name of the file, and contains no secret
	// Rejected is set if the previous keys of the file remain in use. Otherwise, the file
	// has no keys any more.
	Rejected bool
}

// FileProblems returns the faults that the last reading found.
func (v *Verifier) FileProblems() []FileProblem {
	if problems := v.problems.Load(); problems != nil {
		return *problems
	}
	return nil
}

// readFiles reads all key files for the first time, and returns all errors.
func (v *Verifier) readFiles() error {
	policy := v.keys.Load().policy
	files, err := v.readAll(policy.sources())
	if err != nil {
		return err
	}

	v.reading.Lock()
	defer v.reading.Unlock()
	if v.keys.Load().policy == policy { // otherwise, a reload has read other files
		v.files = files
	}

	v.listProblems()
	return nil
}

// ReadFiles reads the key files at once; Run also does this after each change. If a file
// cannot be used, its last valid keys remain, [Verifier.FileProblems] reports it, and each call
// tries again. ReadFiles may be called concurrently.
func (v *Verifier) ReadFiles(ctx context.Context) {
	v.followFiles(ctx)
	v.watcher.Forget()
}

func (v *Verifier) followFiles(ctx context.Context) {
	changed := v.rereadFiles(ctx)
	if changed {
		v.publish()
	}
}

func (v *Verifier) rereadFiles(ctx context.Context) (changed bool) {
	v.reading.Lock()
	defer v.reading.Unlock()

	for s, before := range v.files {
		f, err := s.read(before)
		if err != nil {
			v.counts.fileFailures.Add(1)
			if before.complaint != err.Error() {
				before.complaint = err.Error()
				v.log.WarnContext(ctx, "cannot read the token key file, keeping its last keys", "file", s.path, "error", err)
			}
			continue
		}

		before.complaint = ""
		if f != before {
			v.files[s], changed = f, true
			v.log.InfoContext(ctx, "token key file reloaded", "file", s.path, "keys", f.count())
		}
	}

	v.listProblems()
	return changed
}

// listProblems updates the result of [Verifier.FileProblems]. The caller holds v.reading.
func (v *Verifier) listProblems() {
	var problems []FileProblem
	for s, f := range v.files {
		switch {
		case f.complaint != "":
			problems = append(problems, FileProblem{File: s.path, Text: f.complaint, Rejected: true})
		case len(f.keys) == 0:
			problems = append(problems, FileProblem{File: s.path, Text: s.path + ": has all its keys in comments"})
		}
	}

	slices.SortFunc(problems, func(a, b FileProblem) int { return strings.Compare(a.File, b.File) })
	v.problems.Store(&problems)
}

// count returns the number of keys as an operator counts them.
func (f *file) count() int {
	if len(f.secrets) > 0 && len(f.keys) > 0 {
		return len(f.secrets)
	}
	return len(f.keys)
}

// read returns the keys of a file, or before if the file has not changed. before is nil for a new file. It compares
// the content, because a new secret has the size of the old one, and a copy can keep its time.
func (s source) read(before *file) (*file, error) {
	data, err := keyfile.Read(s.path)
	switch {
	case err != nil:
		return nil, err
	case before == nil:
	case bytes.Equal(data, before.data):
		return before, nil
	case before.withdrawnBy(data):
		return &file{secrets: before.secrets, data: data}, nil
	}

	f := &file{data: data}
	f.content, err = s.parse(data)
	if err == nil && before != nil {
		err = f.checkChange(before)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.path, err)
	}
	return f, nil
}

func (s source) parse(data []byte) (content, error) {
	if s.option == secretsOption {
		return readSecrets(data)
	}

	c, err := readKeys(data)
	if slices.ContainsFunc(c.keys, (*key).asymmetricPrivate) { // A process that only verifies should not have one.
		return content{}, errors.New("contains a private key; use the file of its public key")
	}
	return c, err
}

// withdrawnBy reports whether the operator has commented out all keys of the file. Comments without a previous key
// do not count, because they can be the beginning of a file that is being written.
func (f *file) withdrawnBy(data []byte) bool {
	text := keyfile.Text(data)
	switch {
	case len(linesOf(text)) > 0:
		return false
	case len(f.secrets) > 0:
		return slices.ContainsFunc(f.secrets, func(secret string) bool {
			return strings.Index(keyfile.Trim(text), secret) > 0 // A secret can begin with # itself.
		})
	case len(f.keys) == 0:
		return keyfile.Trim(text) != "" // They were withdrawn before.
	}

	commented := func(l line) bool { return len(l.text) >= minSecretBytes && strings.Contains(text, l.text) }
	return slices.ContainsFunc(linesOf(keyfile.Text(f.data)), commented)
}

// checkChange returns an error for accidents that only the previous content reveals: an operator who leaves the text
// of a key in the file wants to keep that key.
func (f *file) checkChange(before *file) error {
	if len(f.secrets) > 0 {
		return keyfile.CheckChange(before.secrets, f.secrets)
	}

	withoutComments := func(f *file) string { return joinLines(linesOf(keyfile.Text(f.data))) }
	onlyAdded := strings.Contains(withoutComments(f), withoutComments(before))
	if onlyAdded && slices.ContainsFunc(before.keys, func(k *key) bool { return !f.has(k) }) {
		return errors.New("still has the text of a previous key, which would no longer be valid; " +
			"save each key of the file as PEM or JWK")
	}
	return nil
}
