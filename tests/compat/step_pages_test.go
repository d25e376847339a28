//go:build e2e

package compat

import (
	"fmt"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// page returns a scenario of testdata/pages.mjs, with the JavaScript package and the server of one version.
func page(name string) func(t *testing.T, programs string) string {
	return func(t *testing.T, programs string) string {
		key := t.TempDir() + "/token.key"
		run(t, programs+"/skein", "keys", "token", "--alg", "HS256", "--out", key)
		token := run(t, programs+"/skein", "token", "make", "--key", key, "--sub", "ada")
		s := newServer(t, programs, fmt.Sprintf("%sconnect: token\ntoken_keys: [%q]", withHistory, key))
		s.Start(t)
		return run(t, "node", process.Root()+"/tests/compat/testdata/pages.mjs",
			name, sources(t, programs)+"/clients/js/index.js", s.clients, s.http, token)
	}
}

// Until the first token, the package cannot know whose messages it has, unless the page names the user.
func TestStepUnsentMessages(t *testing.T) {
	t.Parallel()
	const early, late = "shown before the token", "shown after the token"
	const sent, refused = "sent", "user changed"
	for name, step := range map[string]upgradeStep{
		"restore":                     {[]string{late, early}, early, late, late},
		"restore with a named user":   {[]string{early}, early, early, early},
		"reconnect":                   {[]string{refused, sent}, sent, refused, refused},
		"reconnect with a named user": {[]string{sent}, sent, sent, sent},
	} {
		t.Run(name, func(t *testing.T) { step.check(t, page(name)) })
	}
}

func TestStepPageThatReloadsInOnGap(t *testing.T) {
	t.Parallel()
	const stays, reloads = "the page stays", "the page reloads"
	step := upgradeStep{outcomes: []string{stays, reloads}, before: stays, after: reloads, now: stays}
	step.check(t, page("a listener throws"))
}
