package hub

import (
	"github.com/skein-mesh/skein/pkg/channel"
)

// After returns the number of broadcasts at the end of the page that follow a position. It
// returns false if the page lacks some of them.
//
// Deprecated: Use [Page.Recovers], which allows for a history of several pages.
func (p *Page) After(at channel.Position) (n int, complete bool) {
	if at == (channel.Position{}) || at == p.Last {
		return 0, true
	}
	if !p.Recovers(at) || p.Broadcasts[len(p.Broadcasts)-1].Position != p.Last {
		return 0, false
	}
	return int(p.Last.Offset - at.Offset), true //nolint:gosec // at most the length
}
