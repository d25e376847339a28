//go:build e2e

package clients

import "testing"

func TestOneAppInThreeLanguages(t *testing.T) {
	t.Parallel()
	node(t, "--test", "--test-reporter=spec", "chat.test.mjs")
}
