package serf

import (
	"bytes"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/skein-mesh/skein/internal/gossipkey"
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
		k := keyring{ring: ring, file: filepath.Join(t.TempDir(), "key")}
		decrypting := ring.GetKeys()
		if err := k.remove(keyID(keys[i])); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(decrypting, keys) {
			t.Errorf("the removal of key %d changed the keys of the packet to %x", i, decrypting)
		}
		want := slices.Concat(keys[:i], keys[i+1:])
		stored, err := gossipkey.ReadFile(k.file)
		if err != nil || !reflect.DeepEqual(stored, want) || !reflect.DeepEqual(ring.GetKeys(), want) {
			t.Errorf("without key %d, the ring has %x and the file has %x, %v", i, ring.GetKeys(), stored, err)
		}
	}
}

// The second rotation found the key of the first, and is about to remove it from all members. The steps of the first
// arrive late at a member that may have restarted meanwhile.
func TestLateStepsOfAnOvertakenRotationAreRefused(t *testing.T) {
	old, first, second := bytes.Repeat([]byte{0}, 32), bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	steps := func(key []byte, known ...string) []keyRequest {
		return []keyRequest{{Step: StepInstall, Key: key, Known: known}, {Step: StepUse, ID: keyID(key), Known: known}}
	}
	start := func(file string, keys [][]byte) keyring {
		ring, err := memberlist.NewKeyring(keys, keys[0])
		if err != nil {
			t.Fatal(err)
		}
		return keyring{ring: ring, file: file}
	}
	late := steps(first, keyID(first), keyID(old))
	for early := range len(late) + 1 {
		k := start(filepath.Join(t.TempDir(), "key"), [][]byte{old})
		for _, step := range slices.Concat(late[:early], steps(second, keyID(second), keyID(first), keyID(old))) {
			if err := k.do(step); err != nil {
				t.Fatal(err)
			}
		}
		stored, err := gossipkey.ReadFile(k.file)
		if err != nil {
			t.Fatal(err)
		}
		for _, member := range []keyring{k, start(k.file, stored)} {
			for _, step := range late {
				if err := member.do(step); err == nil || !reflect.DeepEqual(member.keys(), stored) {
					t.Errorf("after %d early steps, a late %s leaves %v: %v", early, step.Step, member.ids(), err)
				}
			}
		}
		for _, step := range steps(first) {
			if err := k.do(step); err != nil {
				t.Errorf("%s without known keys: %v", step.Step, err)
			}
		}
	}
}
