package reload

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
)

// Hangups returns a channel that receives SIGHUP. From then on, this signal does not end the
// process. Call it first in a main function.
func Hangups() <-chan os.Signal {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	return signals
}

// Run reloads for each signal and for changed files, until ctx ends.
func (r *Reloader[C]) Run(ctx context.Context, hangups <-chan os.Signal) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { r.watcher.Run(ctx, r.paths, func() { r.react(ctx) }) })

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-hangups:
			r.Reload(ctx, "SIGHUP")
		}
	}
}

// paths returns the configuration file, and the files of secrets that it names.
func (r *Reloader[C]) paths() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append(slices.Collect(maps.Keys(r.secrets)), r.file.Path)
}

// react handles the files that differ from those of the latest reload.
func (r *Reloader[C]) react(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()

	s := *r.state.Load()
	info, isFile := regular(r.file.Path)
	readable := info == nil || isFile // a missing file reads as empty
	fileChanged := readable && content(r.file.Path) != r.tried
	secretsChanged := false
	for path, known := range r.secrets {
		secretsChanged = secretsChanged || content(path) != known
	}

	if !s.watched {
		s.outdated = fileChanged && isFile && r.differs(&s)
		r.state.Store(&s)
	}

	mayBeRepaired := secretsChanged && s.problem != ""
	reloadDue := fileChanged || mayBeRepaired
	if s.watched && reloadDue {
		result := r.reload(ctx, "a changed file")
		if result.GetProblem() == "" {
			return
		}
	}

	if secretsChanged {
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
