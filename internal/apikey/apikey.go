// Package apikey authorizes the calls of backends with API keys. Each key has a name,
// scopes and, optionally, a list of topics. Only hashes of the keys are stored.
//
// A [Gate] checks the calls of a gRPC server. Callers with a certificate of the fleet may
// make all calls. Callers with a key may make the calls that its scopes allow. Without TLS,
// the gossip key opens the calls between services, and no others; see [Fleet].
package apikey

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/conf"
)

// Scope is a permission of a key, or the permission that a call requires.
type Scope string

// Scopes of keys. Admin includes all others.
const (
	Publish    Scope = "publish"
	Subscribe  Scope = "subscribe"
	Inspect    Scope = "inspect"
	Disconnect Scope = "disconnect"
	Admin      Scope = "admin"
)

// Requirements of calls that are not scopes of keys.
const (
	Anyone Scope = "anyone" // neither a key nor a certificate, such as for health checks
	AnyKey Scope = "any key"
	Mesh   Scope = "mesh" // calls between services: a client certificate, or without TLS the gossip key
)

// Scopes returns the names of all scopes of keys.
func Scopes() []string {
	return []string{string(Publish), string(Subscribe), string(Inspect), string(Disconnect), string(Admin)}
}

// Limits of the configuration.
const (
	maxName = 64  // bytes; names appear in logs and errors
	minKey  = 16  // bytes of a key in a file
	maxKey  = 512 // bytes of a key
)

// Key is one configured key.
type Key struct {
	Name   string   `conf:"name" usage:"name of the key in logs and errors, such as the name of the backend"`
	SHA256 string   `conf:"sha256" usage:"SHA-256 hash of the key in 64 hexadecimal digits; skein keys api creates a key and its hash" secret:"hash"`
	File   string   `conf:"file" usage:"file that contains the key, as an alternative to sha256; each reload reads it again. While you replace the key, it has one key in each line" secret:"file"`
	Scopes []string `conf:"scopes" usage:"permissions of the key: publish, subscribe, inspect, disconnect, or admin for all of them"`
	Topics []string `conf:"topics" usage:"topics that the key may use, such as lobby or room:*; omit it for all topics. A key with topics can only make calls that name a topic"`
}

// List contains the API keys of a service.
type List struct {
	APIKeys []Key `conf:"api-keys" reload:"true" stated:"true" usage:"API keys of backends, as a list of mappings; without keys and TLS, every caller that can connect may use the whole API. So insecure requires the list, and so does an HTTP API without TLS, except on loopback in skein dev; [] means that the API is open"`
}

// Omission returns the error for a configuration that has no [List], although the API at the address of an option
// would then be open.
func Omission(option, address string) error {
	return conf.OmissionError{
		Missing: fmt.Sprintf("api-keys: the list is missing, which the API at %s (%s) needs", address, option),
		Closed: "`api_keys: [{name: app, sha256: HASH, scopes: [publish]}]`, " +
			"as `skein keys api app --scopes publish` prints it",
		Allows: "every program that reaches this address may read and publish all messages",
		Open:   "`api_keys: []`",
	}
}

// Validate returns all errors in l. It does not read the key files.
func (l List) Validate() error {
	var errs []error
	names := map[string]bool{}
	for i, k := range l.APIKeys {
		bad := func(format string, args ...any) {
			errs = append(errs, fmt.Errorf("api-keys: key %d, %q: %w", i+1, k.Name, fmt.Errorf(format, args...)))
		}

		unprintable := func(r rune) bool { return r < '!' || r > '~' }
		if k.Name == "" || len(k.Name) > maxName || strings.ContainsFunc(k.Name, unprintable) {
			bad("name: must be 1 to %d printable ASCII characters without spaces", maxName)
		}
		if names[k.Name] {
			bad("name: is given twice")
		}
		names[k.Name] = true

		if (k.SHA256 == "") == (k.File == "") {
			bad("give either sha256 or file")
		}
		if _, err := parseHash(k.SHA256); k.SHA256 != "" && err != nil {
			bad("sha256: %w", err)
		}

		if len(k.Scopes) == 0 {
			bad("scopes: at least one of %s is needed", strings.Join(Scopes(), ", "))
		}
		for _, scope := range k.Scopes {
			if !slices.Contains(Scopes(), scope) {
				bad("scopes: %q is none of %s", scope, strings.Join(Scopes(), ", "))
			}
		}

		if k.Topics != nil && len(k.Topics) == 0 {
			bad("topics: the list is empty; omit it to allow all topics")
		}
		if slices.Contains(k.Topics, "") {
			bad("topics: the list contains an empty topic")
		}
	}
	return errors.Join(errs...)
}

// hash identifies a key. A hash without salt is sufficient, because keys are random.
type hash [sha256.Size]byte

func hashOf(key string) hash { return sha256.Sum256([]byte(key)) }

func parseHash(text string) (hash, error) {
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != sha256.Size {
		return hash{}, fmt.Errorf("must be %d hexadecimal digits", 2*sha256.Size)
	}
	return hash(raw), nil
}

// Keys contains the keys of a service. Immutable.
type Keys struct {
	known map[hash]Key
	read  map[string][]string // the keys from files, by name; only for [Keys.CheckChange]
}

// Load reads the key files of l. The list must be valid.
func Load(l List) (*Keys, error) {
	keys := &Keys{known: map[hash]Key{}, read: map[string][]string{}}
	for _, k := range l.APIKeys {
		hashes, err := keys.load(k)
		if err != nil {
			return nil, fmt.Errorf("api-keys: key %q: %w", k.Name, err)
		}

		for _, h := range hashes {
			if other, taken := keys.known[h]; taken && other.Name != k.Name {
				return nil, fmt.Errorf("api-keys: %q and %q are the same key", other.Name, k.Name)
			}
			keys.known[h] = k
		}
	}
	return keys, nil
}

func (k *Keys) load(key Key) ([]hash, error) {
	if key.File == "" {
		h, err := parseHash(key.SHA256)
		return []hash{h}, err
	}

	read, err := readFile(key.File)
	if err != nil {
		return nil, err
	}
	k.read[key.Name] = read

	hashes := make([]hash, len(read))
	for i, text := range read {
		hashes[i] = hashOf(text)
	}
	return hashes, nil
}

// Len returns the number of keys.
func (k *Keys) Len() int {
	if k == nil {
		return 0
	}
	return len(k.known)
}

// Has reports whether a key is known.
func (k *Keys) Has(key string) bool {
	_, ok := k.Find(key)
	return ok
}

// Find returns a known key. It compares only hashes, so its duration reveals nothing
// about the keys.
func (k *Keys) Find(key string) (Key, bool) {
	if k == nil || len(key) > maxKey {
		return Key{}, false
	}
	found, ok := k.known[hashOf(key)]
	return found, ok
}

// may reports whether the key has a scope.
func (k Key) may(s Scope) bool { return s == Anyone || s == AnyKey || Allow(k.Scopes, s) }

// Allow reports whether scopes of a key include a scope.
func Allow(scopes []string, s Scope) bool {
	if slices.Contains(scopes, string(s)) {
		return true
	}
	return s != Mesh && slices.Contains(scopes, string(Admin))
}

// covers reports whether the key may use a topic, or all topics of a pattern that ends
// with "*".
func (k Key) covers(topic string) bool {
	return slices.ContainsFunc(k.Topics, func(own string) bool {
		prefix, many := strings.CutSuffix(own, "*")
		underPrefix := many && strings.HasPrefix(strings.TrimSuffix(topic, "*"), prefix)
		return own == topic || underPrefix
	})
}

// Prefix returns the pattern for all topics that begin with prefix.
func Prefix(prefix string) string { return prefix + "*" }

// Make returns a new random key and the hash to configure.
func Make() (key, sha string) {
	raw := make([]byte, 32)
	_, _ = rand.Read(raw) // never fails
	key = "skein_" + base64.RawURLEncoding.EncodeToString(raw)
	return key, SHA256(key)
}

// SHA256 returns the hash of a key, as [Key] has it.
func SHA256(key string) string {
	h := hashOf(key)
	return hex.EncodeToString(h[:])
}
