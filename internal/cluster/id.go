package cluster

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"time"
)

// MaxIDLen is the maximum length of an id, in bytes. Every gossip packet about a member
// contains its id.
const MaxIDLen = 64

// NewID returns an id for this process. It contains the host name, so that operators find
// the process, and a random suffix. With the suffix, a process that restarts with another
// address is a new member, and does not conflict with its predecessor.
func NewID() string {
	host, err := os.Hostname()
	if err != nil {
		host = ""
	}

	var suffix [3]byte
	_, _ = rand.Read(suffix[:]) // never fails
	return hostLabel(host) + "-" + hex.EncodeToString(suffix[:])
}

// OpaqueID returns the name of an edge for clients. It does not show the id, which
// usually contains the name of a host.
func OpaqueID(id string) string {
	sum := sha256.Sum256([]byte("skein edge " + id))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// NewIncarnation returns the incarnation of a process that starts now.
func NewIncarnation() uint64 { return uint64(max(time.Now().UnixMilli(), 1)) }

// CheckID reports why id is not a valid member id.
func CheckID(id string) error {
	if id == "" || len(id) > MaxIDLen {
		return fmt.Errorf("cluster: id %.80q must have 1 to %d bytes", id, MaxIDLen)
	}
	if strings.ContainsFunc(id, func(r rune) bool { return !idRune(r) }) {
		return fmt.Errorf("cluster: id %q may contain only letters, digits, '-', '.' and '_'", id)
	}
	return nil
}

func idRune(r rune) bool {
	lower := r >= 'a' && r <= 'z'
	upper := r >= 'A' && r <= 'Z'
	digit := r >= '0' && r <= '9'
	return lower || upper || digit || r == '-' || r == '.' || r == '_'
}

// hostLabel returns the first label of a host name, without characters that an id cannot
// contain.
func hostLabel(host string) string {
	label, _, _ := strings.Cut(host, ".")
	label = strings.Map(func(r rune) rune {
		if idRune(r) {
			return r
		}
		return -1
	}, label)

	if label == "" {
		label = "node"
	}
	return label[:min(len(label), 40)]
}
