//go:build e2e

package docs

import "testing"

// TestWebApp follows the first four pages of the manual in Chromium.
func TestWebApp(t *testing.T) {
	shell := newReader(t, nil).open("shell")
	t.Log(shell.paste(t, `node --test-reporter=spec "$ROOT/tests/phoenixjs/web-app.mjs"`))
}
