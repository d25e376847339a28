package serf

import (
	"bytes"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/hashicorp/memberlist"
)

// Gossip decrypts with the result of GetKeys, and holds no lock meanwhile.
func TestRemovalDoesNotChangeTheKeysOfAPacketInProgress(t *testing.T) {
	var keys [][]byte
	for i := range byte(4) {
		keys = append(keys, bytes.Repeat([]byte{i}, 32))
	}
	for i := 1; i < len(keys); i++ {
		ring, err := memberlist.NewKeyring(keys, keys[0])
		if err != nil {
			t.Fatal(err)
		}
		k := keyring{ring, filepath.Join(t.TempDir(), "key")}
		decrypting := ring.GetKeys()
		if err := k.remove(keyID(keys[i])); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(decrypting, keys) {
			t.Errorf("the removal of key %d changed the keys of the packet to %x", i, decrypting)
		}
		want := slices.Concat(keys[:i], keys[i+1:])
		stored, err := readKeys(k.file)
		if err != nil || !reflect.DeepEqual(stored, want) || !reflect.DeepEqual(ring.GetKeys(), want) {
			t.Errorf("without key %d, the ring has %x and the file has %x, %v", i, ring.GetKeys(), stored, err)
		}
	}
}
