package socket

import (
	"crypto/sha1" //nolint:gosec // RFC 6455 prescribes it
	"encoding/base64"
)

// anyRegularKey stands in for a Sec-WebSocket-Key that is not regular. Package websocket would reject such a key, but
// Phoenix accepts it, and probes that are written by hand often have one.
const anyRegularKey = "AAAAAAAAAAAAAAAAAAAAAA=="

// isRegularKey reports whether a Sec-WebSocket-Key is 16 bytes in base64.
func isRegularKey(key string) bool {
	if len(key) != len(anyRegularKey) {
		return false
	}

	var nonce [len(anyRegularKey)]byte
	n, err := base64.StdEncoding.Decode(nonce[:], []byte(key))
	return err == nil && n == 16
}

// acceptKey returns the Sec-WebSocket-Accept for a key, as in section 4.2.2 of RFC 6455.
func acceptKey(key string) string {
	sum := sha1.Sum([]byte(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11")) //nolint:gosec // as above
	return base64.StdEncoding.EncodeToString(sum[:])
}
