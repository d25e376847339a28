//go:build e2e

package clients

import "testing"

func TestChatInThreeBrowsers(t *testing.T) {
	t.Parallel()
	node(t, "--test", "--test-reporter=spec", "../phoenixjs/client/engines.mjs")
}
