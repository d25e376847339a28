package follow

import "github.com/skein-mesh/skein/pkg/channel"

// Recovered reports whether a read proves that the log has every message after since. No
// other function decides the "recovered" that clients and backends receive.
//
// first is the position of the first message that the read returned, or zero without
// messages. head is the latest position of the log. A zero since means "from now on".
func Recovered(since, first, head channel.Position) bool {
	if since == (channel.Position{}) || since == head {
		return true
	}
	issued := since.Epoch == head.Epoch && since.Offset < head.Offset
	return issued && first.Epoch == since.Epoch && first.Offset <= since.Offset+1
}
