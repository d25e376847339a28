package serf

import (
	"encoding/base64"
	"testing"

	"github.com/skein-mesh/skein/internal/gossipkey"
)

func TestStoredKeyFileOpens(t *testing.T) {
	const want = "ePwvzF5nv6OuIZ5w52kln1k4tc7vAd1d4b/cUszKqqI=" // public, and only for this test
	keys, err := gossipkey.ReadFile("testdata/test-key-0.1.0.txt")
	if err != nil || len(keys) != 1 || base64.StdEncoding.EncodeToString(keys[0]) != want {
		t.Errorf("got %x, %v, want the key %s", keys, err, want)
	}
}
