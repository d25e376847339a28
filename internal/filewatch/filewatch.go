// Package filewatch notices changed files: the configuration, keys, certificates and lists of addresses.
//
// There is one rule. A file has changed when its content differs, and has stayed the same for [Interval].
// So a change is noticed within a second, and not while a program writes the file. Reading by path sees
// through symbolic links and mounts, where notifications of the kernel do not.
package filewatch

import (
	"context"
	"crypto/sha256"
	"io"
	"maps"
	"os"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

// Interval is the time between two readings.
const Interval = 500 * time.Millisecond

// maxBytes is more than any reader of a watched file accepts.
const maxBytes = 16 << 20

// version identifies the content of a file. It is zero if the file cannot be read, or is not a regular
// file: reading a pipe again would block.
type version [sha256.Size]byte

// Watcher remembers the content of some files. The zero value has reported nothing yet, so that the
// first content counts as a change. All methods may be called concurrently.
type Watcher struct {
	mu       sync.Mutex
	read     time.Time          // It is the time of the latest reading.
	latest   map[string]version // It is the result of that reading, by path.
	reported map[string]version // It is the content that the caller knows, or nil.
}

// Run calls changed after each change of the files that paths returns, until ctx ends.
func (w *Watcher) Run(ctx context.Context, paths func() []string, changed func()) {
	for wait.Sleep(ctx, Interval) {
		differs := w.Changed(paths()...)
		if differs {
			changed()
		}
	}
}

// Changed reports whether the files have changed since it last returned true. It reads them at most
// once in each [Interval], so a caller without a goroutine can ask before each use.
func (w *Watcher) Changed(paths ...string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	pause, before := time.Since(w.read), w.latest
	if pause < Interval {
		return false
	}

	written := w.look(paths)
	// A caller that asks rarely has no recent reading to compare with, so the time of the file must do.
	oldEnough := pause > Interval*3/2 && before != nil && !written
	settled := maps.Equal(w.latest, before) || oldEnough
	if !settled {
		return false
	}
	return w.report()
}

// ChangedNow is Changed for a caller that knows that the files are complete. It does not wait.
func (w *Watcher) ChangedNow(paths ...string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.look(paths)
	return w.report()
}

// Forget makes the content count as changed again. A caller needs this if it has read the files by
// itself, because it may then use a version that no reading of w has seen.
func (w *Watcher) Forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reported = nil
}

func (w *Watcher) report() (changed bool) {
	changed = w.reported == nil || !maps.Equal(w.latest, w.reported)
	w.reported = w.latest
	return changed
}

// look reads the files, and reports whether one of them was written within the last interval.
func (w *Watcher) look(paths []string) (written bool) {
	w.read = time.Now()
	w.latest = make(map[string]version, len(paths))
	for _, path := range paths {
		w.latest[path] = version{}
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			w.latest[path] = versionOf(path)
			written = written || w.read.Sub(info.ModTime()).Abs() < Interval
		}
	}
	return written
}

// versionOf ignores errors, because the caller reads a changed file again and reports them.
func versionOf(path string) version {
	f, err := os.Open(path) //nolint:gosec // the operator names the file
	if err != nil {
		return version{}
	}
	defer f.Close() //nolint:errcheck // only read

	hash := sha256.New()
	if _, err := io.CopyBuffer(hash, io.LimitReader(f, maxBytes), make([]byte, 4096)); err != nil {
		return version{}
	}
	return version(hash.Sum(nil))
}
