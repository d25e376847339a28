//go:build e2e

package docs

import "testing"

// TestWebAppSteps follows the tutorial in Chromium, and checks the result of each step.
func TestWebAppSteps(t *testing.T) {
	shell := newReader(t, nil).open("shell")
	t.Log(shell.paste(t, `node --test-reporter=spec "$ROOT/tests/phoenixjs/manual/web-app-steps.mjs"`))
}

// TestWebApp uses the tutorial's finished app in Chromium, during failures and with the settings for production.
func TestWebApp(t *testing.T) {
	shell := newReader(t, nil).open("shell")
	t.Log(shell.paste(t, `node --test-reporter=spec "$ROOT/tests/phoenixjs/manual/web-app.mjs"`))
}
