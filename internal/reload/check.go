package reload

import (
	"context"
	"fmt"
	"strings"

	"github.com/skein-mesh/skein/internal/conf"
)

// Check returns an error if a running process would reject the loaded configuration, although it
// is valid. secrets reads the files of its reloadable secrets. Check also prints the warnings that a
// process would log.
func (r *Reloader[C]) Check(ctx context.Context, secrets func(context.Context, C) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file.Path != "" && len(r.file.Keys()) == 0 {
		return fmt.Errorf("%s has no options; check that the file is complete", r.file.Path)
	}

	err := secrets(ctx, r.running)
	for _, w := range conf.Warnings(r.pointer(&r.running)) {
		// Some problems are warnings at a start, and errors here. The caller prints those.
		if err == nil || !strings.Contains(conf.RedactText(err.Error()), w.String()) {
			fmt.Fprintln(r.source.Stderr, "warning:", w)
		}
	}
	return err
}
