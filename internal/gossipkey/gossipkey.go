// Package gossipkey reads the keys that encrypt gossip. Without TLS, they are also the secret with which all services
// of a fleet authenticate each other, so edges read them too. [Auth] says whether a service demands that secret.
package gossipkey

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/keyfile"
)

// Max is the maximum number of keys. For each packet, a member tries its keys one after the other.
const Max = 8

// Options say where the keys of a process are.
type Options struct {
	GossipKeys    []string `conf:"gossip-keys" usage:"keys that encrypt gossip, each 16, 24 or 32 bytes in base64; a process uses the first, and accepts all. Without TLS, services also authenticate each other with them, so edges need them too" secret:"true"`
	GossipKeyFile string   `conf:"gossip-key-file" usage:"file with gossip keys, one per line, as an alternative to gossip-keys; skein keys rotate needs write access to its folder" secret:"file"`
}

// Given reports whether the process has a key.
func (o Options) Given() bool { return len(o.GossipKeys) > 0 || o.GossipKeyFile != "" }

// Validate returns all errors in o. It does not read the file.
func (o Options) Validate() error {
	var p conf.Problems
	_, err := o.listed()
	p.Add(err)
	p.Check(len(o.GossipKeys) == 0 || o.GossipKeyFile == "", "gossip-keys, gossip-key-file: set only one of them")
	return p.Err()
}

// Read returns the keys, beginning with the one that the process uses. Its errors never contain a key.
func (o Options) Read() ([][]byte, error) {
	if o.GossipKeyFile != "" {
		return ReadFile(o.GossipKeyFile)
	}
	return o.listed()
}

func (o Options) listed() ([][]byte, error) {
	var errs []error
	keys := make([][]byte, 0, len(o.GossipKeys))
	for i, encoded := range o.GossipKeys {
		key, err := decode(encoded)
		if err != nil {
			errs = append(errs, fmt.Errorf("gossip-keys: key %d %w", i+1, err))
		}
		keys = append(keys, key)
	}
	return keys, errors.Join(errs...)
}

// decode decodes one key, which must have a size that AES allows.
func decode(encoded string) ([]byte, error) {
	key, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || !slices.Contains([]int{16, 24, 32}, len(key)) {
		return nil, errors.New("must be 16, 24 or 32 bytes in base64")
	}
	return key, nil
}

// Parse parses the content of a key file: one key per line, and comments that begin
// with "#".
func Parse(text []byte) ([][]byte, error) {
	var keys [][]byte
	number := 0
	for line := range strings.Lines(keyfile.Text(text)) {
		number++
		line = keyfile.Value([]byte(line))
		if line == "" || line[0] == '#' {
			continue
		}

		if err := keyfile.CheckSecret(line); err != nil {
			return nil, fmt.Errorf("line %d %w", number, err)
		}
		key, err := decode(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: a key %w", number, err)
		}
		keys = append(keys, key)
	}

	if len(keys) == 0 || len(keys) > Max {
		return nil, fmt.Errorf("the file must contain 1 to %d keys, but contains %d", Max, len(keys))
	}
	return keys, nil
}

// ReadFile returns the keys in a file.
func ReadFile(path string) ([][]byte, error) {
	text, err := keyfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("gossip-key-file: %w", err)
	}
	keys, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("gossip-key-file: %s: %w", path, err)
	}
	return keys, nil
}
