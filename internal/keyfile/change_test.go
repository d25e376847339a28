package keyfile_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/keyfile"
)

func TestCheckChange(t *testing.T) {
	for _, c := range []struct {
		before, now string
		want        error
	}{
		{"old", "old new", nil},
		{"old new", "new", nil},
		{"old", "new", nil},
		{"old older", "older", nil},
		{"old new oldnew", "old new next oldnewnext", nil},
		{"old", "ol", keyfile.ErrShortened},
		{"old", "oldnew", keyfile.ErrHidden},
		{"old", "A=old B=new", keyfile.ErrHidden},
	} {
		if err := keyfile.CheckChange(strings.Fields(c.before), strings.Fields(c.now)); !errors.Is(err, c.want) {
			t.Errorf("from %q to %q: got %v, want %v", c.before, c.now, err, c.want)
		}
	}
}
