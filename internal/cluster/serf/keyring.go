package serf

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/memberlist"

	"github.com/skein-mesh/skein/internal/gossipkey"
)

// Step is a step of a key rotation. Every member executes all steps.
type Step string

// The steps in their order. A step begins when all members have completed the previous
// one. Therefore every member can always decrypt the gossip of all other members.
const (
	StepCheck   Step = "check"   // check that the key file can be rewritten
	StepInstall Step = "install" // decrypt with the new key, too
	StepUse     Step = "use"     // encrypt with the new key
	StepRemove  Step = "remove"  // remove an old key
)

// keyQuery is the name of the serf query that requests a step.
const keyQuery = "skein-keys"

// keyRequest requests a step from a member.
type keyRequest struct {
	Step Step   `json:"step"`
	Key  []byte `json:"key,omitempty"` // the key to install
	ID   string `json:"id,omitempty"`  // id of the key to use or to remove
	// Known has the ids of the rotation's own key and of all keys that its check found. See [keyring.overtaken].
	Known []string `json:"known,omitempty"`
}

// keyReply is the response of a member. It contains the keys after the step.
type keyReply struct {
	Keys    []string `json:"keys,omitempty"` // ids; the first key encrypts
	Problem string   `json:"problem,omitempty"`
}

// keyID returns the beginning of a key's SHA-256 hash. It identifies the key without
// revealing it.
func keyID(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:8])
}

// keyring contains the keys of this member. The file always contains the same keys as the
// gossip. Only the goroutine that processes the events of serf may use it.
type keyring struct {
	ring *memberlist.Keyring // nil without encryption
	file string              // "" if the keys are in the configuration

	fixed bool // only a restart may change the keys
}

// respond executes a request and returns the response. Requests come from the network, but
// only from members with a key, unless the keys are fixed.
func (k keyring) respond(payload []byte) []byte {
	var request keyRequest
	err := json.Unmarshal(payload, &request)
	if err == nil {
		err = k.do(request)
	}

	reply := keyReply{Keys: k.ids()}
	if err != nil {
		reply.Problem = err.Error()[:min(len(err.Error()), 300)] // a response must fit into a packet
	}

	text, err := json.Marshal(reply)
	if err != nil {
		return nil // encoding strings cannot fail
	}
	return text
}

// do executes one step. Every step can be repeated.
func (k keyring) do(r keyRequest) error {
	if k.ring == nil {
		return errors.New("gossip is not encrypted here: set gossip-key-file on every member and restart them")
	}
	if k.fixed {
		return errors.New("without TLS, edges would miss a new key, and unless fleet-auth is required, strangers " +
			"could send one: replace the key with three rolling restarts")
	}
	if k.file == "" {
		return errors.New("the keys are in gossip-keys, so a restart would restore the old ones: use gossip-key-file")
	}
	if err := k.overtaken(r.Known); err != nil {
		return err
	}

	switch r.Step {
	case StepCheck:
		return probeKeys(k.file)
	case StepInstall:
		return k.install(r.Key)
	case StepUse:
		return k.use(r.ID)
	case StepRemove:
		return k.remove(r.ID)
	}
	return fmt.Errorf("step %q is unknown to this version", r.Step)
}

// overtaken fails if this member has a key that the rotation does not know. A member thus only moves from a key to
// one that was made later, and a delayed step cannot return it to a key that another rotation removes. Without
// known keys, as in a check or a removal, it never fails.
func (k keyring) overtaken(known []string) error {
	for _, id := range k.ids() {
		if len(known) > 0 && !slices.Contains(known, id) {
			return fmt.Errorf("another rotation has installed key %s; try again after it has ended", id)
		}
	}
	return nil
}

func (k keyring) install(key []byte) error {
	keys := k.keys()
	switch {
	case memberlist.ValidateKey(key) != nil:
		return errors.New("a key must have 16, 24 or 32 bytes")
	case k.find(keyID(key)) >= 0:
		return nil
	case len(keys) >= gossipkey.Max:
		return fmt.Errorf("there are %d keys already: edit the key file to remove those that skein keys list "+
			"shows first for no member, and restart this member", len(keys))
	}

	// The file comes first, so that gossip uses no key that a restart would lose.
	if err := writeKeys(k.file, append(keys, key)); err != nil {
		return err
	}
	return k.ring.AddKey(key) //nolint:wrapcheck // the error is clear
}

func (k keyring) use(id string) error {
	keys, i := k.keys(), k.find(id)
	switch {
	case i < 0:
		return fmt.Errorf("unknown key %s", id)
	case i == 0:
		return nil
	}

	key := keys[i]
	newFirst := slices.Insert(slices.Delete(keys, i, i+1), 0, key)
	if err := writeKeys(k.file, newFirst); err != nil {
		return err
	}
	return k.ring.UseKey(key) //nolint:wrapcheck // the error is clear
}

func (k keyring) remove(id string) error {
	keys, i := k.keys(), k.find(id)
	switch {
	case i < 0:
		return nil
	case i == 0:
		return fmt.Errorf("key %s is in use here", id)
	}

	if err := writeKeys(k.file, slices.Concat(keys[:i], keys[i+1:])); err != nil {
		return err
	}

	// Only the last key can be removed safely: RemoveKey shifts later keys within a slice that
	// gossip reads without a lock. Later keys remain only after overlapping or stopped rotations,
	// and gossip treats a packet that needs one of them in this moment as lost.
	var err error
	for _, key := range slices.Backward(keys[i:]) {
		err = errors.Join(err, k.ring.RemoveKey(key))
	}
	for _, key := range keys[i+1:] {
		err = errors.Join(err, k.ring.AddKey(key))
	}
	return err
}

// keys returns a copy, because gossip reads the original without a lock.
func (k keyring) keys() [][]byte {
	if k.ring == nil {
		return nil
	}
	keys := slices.Clone(k.ring.GetKeys())
	for i, key := range keys {
		keys[i] = bytes.Clone(key)
	}
	return keys
}

func (k keyring) ids() []string {
	var ids []string
	for _, key := range k.keys() {
		ids = append(ids, keyID(key))
	}
	return ids
}

func (k keyring) find(id string) int { return slices.Index(k.ids(), id) }
