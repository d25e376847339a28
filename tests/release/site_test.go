//go:build e2e

package release

import "testing"

// site serves the unpacked files below a path, and opens them in Chromium. tests/internal/site checks the pages.
func (r *rehearsal) site(t *testing.T) {
	r.run(t, t.TempDir(), `tar -xzf "$FILES/skein-site-$VERSION.tar.gz"; cd "skein-site-$VERSION"
		cmp LICENSE "$ROOT/LICENSE"
		grep -q '^## minisearch ' THIRD_PARTY_NOTICES.md
		grep -q "/blob/$(git -C "$CLONE" rev-parse HEAD)/CHANGELOG.md" index.html
		SKEIN_SITE=$PWD node --test --test-name-pattern 'desktop.* light' "$ROOT/tests/internal/site/browser.test.mjs" |
			grep 'pass 1$'`)
}
