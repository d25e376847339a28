package channel

import (
	"crypto/sha256"
	"encoding/binary"
)

// LatestKey identifies a value of which only the latest counts. Among the broadcasts that wait for a
// client, a newer one replaces an older one with the same key. sender is the id of a connection, or
// the name that a backend chose. The result is never 0, and is the same in every process.
func LatestKey(topic, event, sender string) uint64 {
	text := make([]byte, 0, 256)
	for _, part := range [...]string{topic, event, sender} {
		text = append(binary.AppendUvarint(text, uint64(len(part))), part...)
	}

	// With a weaker hash, a client could choose an event that replaces the values of another one.
	sum := sha256.Sum256(text)
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}
