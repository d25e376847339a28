//go:build e2e

package docs

import (
	"strings"

	"github.com/skein-mesh/skein/tests/process"
)

// readmeApp saves the page and the backend of the README as they are printed, and finds the message in the page.
func readmeApp(r *reader) {
	r.save(readme, "html", "index.html")
	r.save(readme, "python", "backend.py")
	shell := r.open("shell")
	r.next(shell)

	// The page does not show when it has joined, and misses what is published before that.
	page := r.browse("http://127.0.0.1:8080")
	process.Eventually(r.t, timeout, "the page shows the message of the backend", func() bool {
		page.Alive(r.t)
		shell.paste(r.t, "python3 backend.py\n")
		return strings.Contains(page.Output.String(), "Your order has shipped")
	})
}
