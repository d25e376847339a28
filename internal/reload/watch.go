package reload

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"
)

// interval is the time between two readings of the files. A change counts when two readings
// agree, so that a file is not applied while a program writes it. Reading by path sees through
// symbolic links and mounts, where notifications of the kernel do not.
const interval = 500 * time.Millisecond

// Hangups returns a channel that receives SIGHUP. From then on, this signal does not end the
// process. Call it first in a main function.
func Hangups() <-chan os.Signal {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	return signals
}

// Run reloads for each signal and for changed files, until ctx ends.
func (r *Reloader[C]) Run(ctx context.Context, hangups <-chan os.Signal) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	var before, handled reading
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-hangups:
			r.Reload(ctx, "SIGHUP")
		case <-tick.C:
			now := r.look()
			if now.equal(before) && !now.equal(handled) {
				r.react(ctx, now)
				handled = now
			}
			before = now
		}
	}
}

// reading is the content of all files at one time.
type reading struct {
	file    string
	empty   bool // the file exists and has no content
	secrets map[string]string

	// The content at the latest reload. A signal can apply a version that no reading sees.
	tried string
	known map[string]string
}

func (a reading) equal(b reading) bool {
	return a.file == b.file && a.empty == b.empty && a.tried == b.tried && maps.Equal(a.secrets, b.secrets) && maps.Equal(a.known, b.known)
}

func (r *Reloader[C]) look() reading {
	r.mu.Lock()
	now := reading{file: r.file.Text, secrets: maps.Clone(r.secrets), tried: r.tried, known: maps.Clone(r.secrets)}
	path := r.file.Path
	r.mu.Unlock()
	if info, isFile := regular(path); path != "" && (info == nil || isFile) {
		now.file, now.empty = content(path), isFile && info.Size() == 0
	}
	for path := range now.secrets {
		now.secrets[path] = content(path)
	}
	return now
}

// react handles files that differ from those of the latest reload.
func (r *Reloader[C]) react(ctx context.Context, now reading) {
	r.mu.Lock()
	s := *r.state.Load()
	file := now.file != r.tried
	secrets := slices.ContainsFunc(slices.Collect(maps.Keys(now.secrets)), func(path string) bool {
		known, used := r.secrets[path]
		return used && known != now.secrets[path]
	})
	if !s.watched {
		s.outdated = file && (now.file != "" || now.empty) && r.differs(&s)
		r.state.Store(&s)
	}
	r.mu.Unlock()
	if s.watched && (file || secrets && s.problem != "") && r.Reload(ctx, "a changed file").GetProblem() == "" {
		return
	}
	if secrets {
		r.reloadSecrets(ctx)
	}
}

// differs reports whether a reload would change or report anything.
func (r *Reloader[C]) differs(s *state) bool {
	next, _, restart, err := r.next()
	if err != nil || !slices.Equal(restart, s.restart) {
		return true
	}
	after, _ := r.rules(next)
	before, _ := r.rules(r.running)
	return !slices.EqualFunc(before, after, maps.Equal)
}

// regular returns what is at a path, or nil, and whether it is a file. Reading a pipe again
// would block.
func regular(path string) (info fs.FileInfo, isFile bool) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, false
	}
	return info, info.Mode().IsRegular()
}

// content returns the text of a regular file. It is empty if the file cannot be read; a reload
// reads it again, and reports why.
func content(path string) string {
	if _, isFile := regular(path); !isFile {
		return ""
	}
	text, err := os.ReadFile(path) //nolint:gosec // the operator names the file
	if err != nil {
		return ""
	}
	return string(text)
}
