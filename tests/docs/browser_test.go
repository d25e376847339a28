//go:build e2e

package docs

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// tab is a web page that is open in Chromium.
type tab struct{ *process.Process }

// browse opens a URL in a browser that runs until the test ends.
func (r *reader) browse(url string) tab {
	r.t.Helper()
	p := r.process(url, "node", filepath.Join(process.Root(), "tests/phoenixjs/lib/page-text.mjs"), url)
	p.Launch(r.t)
	return tab{p}
}

// shows waits until all texts are visible on the page at the same time.
func (b tab) shows(t *testing.T, texts ...string) {
	t.Helper()
	process.Eventually(t, timeout, b.ID+" shows "+strings.Join(texts, ", "), func() bool {
		b.Alive(t)
		output := b.Output.String()
		latest := strings.LastIndex("\n"+output, "\ntext: ")
		return latest >= 0 && contains(output[latest:], texts...)
	})
}

// glance opens a URL, waits until the page shows all texts, and closes it.
func (r *reader) glance(url string, texts ...string) {
	r.t.Helper()
	page := r.browse(url)
	page.shows(r.t, texts...)
	page.Signal(r.t, syscall.SIGINT)
}
