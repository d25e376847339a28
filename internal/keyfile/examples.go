package keyfile

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
)

// ExampleCheck is the kind of the note that skein doctor prints for an example key.
const ExampleCheck = "example-key"

// ExampleProblem is the text of the warning about an option with an example key.
const ExampleProblem = "has a public example key from the repository of Skein"

// digests contains the SHA-256 hash of each example key, with the file that published it. Never
// remove an entry, because installations keep a key after the repository has dropped it.
var digests = []string{ //nolint:gochecknoglobals // a constant table
	"3fa33f230ed4caba1b47e552a183f7a5914434176d2f69d88c36e01bdd029907", // deploy/compose/secrets/example.yaml, decoded
	"aeea21a633ac4d9a4d97fc6be74053314e5111416ba6bc277ee59a71319811a2", // deploy/compose/secrets/backend.key
	"6a95cffa35a3eab9c06f63634b801d17d477237a77641d3588bdabdc56dabf6e", // deploy/compose/secrets/token.key
	"6517037e4e95131f24e81c43ab7718c54248fa36814fa4a3bc18ef488ada1d3f", // deploy/compose/valkey.yaml
	"19416984d598cfbab9aec92f98e0417deb681c23e6ecf34796dbe6cda97f000b", // docs/reference/handler-calls.md
	"369253261ff3f6aa75c68972efd6debda4bf91e1aa8934f661fe6358eb57afdf", // docs/supabase.md

	// The manual has shown these hashes in api_keys.
	"2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae", // docs/one-server-operations.md
	"8a65c483703778e5c45b8958daa7efd37ecbdd1f991b8ffe474a2f0dc355efda", // docs/security.md
	"1e0e7d9c89709ca1d58416774c733a0f200a9d8df7ea57e215b27388a480d83c", // docs/security.md
}

// keyWord matches a key as text or in base64, without its padding. Shorter words are names of
// hosts and topics, although one of the hashes belongs to such a word.
var keyWord = regexp.MustCompile(`[\w+/-]{12,}`)

// HasExample reports whether a text contains an example key: as it is, in base64, or as the hash that
// api_keys lists. It does not matter which option the key was published for.
func HasExample(text string) bool {
	return slices.ContainsFunc(keyWord.FindAllString(text, -1), isExample)
}

// FileHasExample is [HasExample] for the content of a file with keys, without its comments.
func FileHasExample(data []byte) bool { return HasExample(anyComment.ReplaceAllString(Text(data), "")) }

func isExample(word string) bool {
	word = strings.TrimPrefix(word, "whsec_") // as handler secrets begin
	decoded, _ := Base64(word)
	// "base64 token.key" also encodes the line break at the end of the file.
	return slices.Contains(digests, strings.ToLower(word)) || listed(word) || listed(strings.TrimSpace(string(decoded)))
}

func listed(key string) bool {
	sum := sha256.Sum256([]byte(key))
	return slices.Contains(digests, hex.EncodeToString(sum[:]))
}
