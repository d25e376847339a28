package keyfile

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
)

// ExampleProblem is the text of the warning about an option with an example key.
const ExampleProblem = "has a public example key from the repository of Skein or of another product"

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
	"2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae", // docs/one-server.md
	"2ffdcebaf8352b8be49a8fe8e80a0e089b3000d8573b5de975c7a801d7d47f63", // docs/one-server.md
	"8a65c483703778e5c45b8958daa7efd37ecbdd1f991b8ffe474a2f0dc355efdb", // docs/one-server.md
	"8a65c483703778e5c45b8958daa7efd37ecbdd1f991b8ffe474a2f0dc355efda", // docs/security.md
	"1e0e7d9c89709ca1d58416774c733a0f200a9d8df7ea57e215b27388a480d83c", // docs/security.md

	// The guides and default settings of other products have these.
	"1453cea2dc3799e9026e42b3e465e455256d5a149582e4c5b92d4c8d604731a2", // Supabase, JWT secret
	"53d3eb3d9500cdcdbbe39c030eb2959438bcc459d5de9380db2a3c85b5de5360", // Supabase, database
	"80d1c192cf2210c5282179cc9989f4be2e9b24605daabe1bc7da10fd9ed842ed", // Supabase, dashboard
	"52f004438faf780274c9c95f79d1cf39d2355fbcf035899fc0242b1437f30df3", // Supabase, secret key base
	"a064b502e61d27e94b8717290e5e1b32e36720e9fbdf952ec81a84c07128cb37", // Supabase CLI, JWT secret
	"c85debb55f2f204d868cc1552c42faa143b4c675f61363ab040dd50b5b5304cd", // Supabase CLI, secret key
	"cf56fbd841e737a9a1b2b1f218763ee5b828ada68713692840ac527306996788", // Centrifugo, token secret
	"68710623e792c10b3ae6dbcc410be2f3b98a0bba1c85fc9751eeb77957b90b8b", // Centrifugo, API key
	"465d9ad5d5528ebe287b5dce4fb51620833d09b290e49ddcc70ca6c4a0aea01b", // jwt.io
	"8b1b17a9740c068accab5c3d0d652c8e3cc13206e70bb73b42ea41d4c2de3c12", // RFC 7515
	"570dad43de1af4c925f92c16a68a50936da42b7dd6fdeb24850507a1199aac89", // FastAPI
	"fd4dec75abc2df7e4f8776e246ce733d29690230695c4ce8ea7a207eb3a939ab", // PostgREST
	"ef1ca7491dee871be5f0e33a6d3f3e631bc8a69136fa49fddf3f3ca5bf3bd714", // Hasura
	"0c47dd30c7da14ce8078bc464742122187d516456e901ac0c3006dabcec0f743", // Standard Webhooks
	"e7129b9fa4faa2d28d20e19ac667119305dd450a332f935fd093a2ea2c7ebbbf", // Consul, gossip key
	"4e441869e7e56f0499cdb414fb83909d61c0953e8d80b43d36d1449d7e25b13d", // Dex, client secret
}

// keyWord matches a key as text or in base64, without its padding. Shorter words are names of
// hosts and topics, although one of the hashes belongs to such a word.
var keyWord = regexp.MustCompile(`[\w+/-]{12,}`)

// HasExample reports whether a text contains an example key: as it is, in base64, or as the hash that
// api_keys lists. It does not matter which option the key was published for.
func HasExample(text string) bool {
	return slices.ContainsFunc(keyWord.FindAllString(text, -1), isExample)
}

var anyComment = regexp.MustCompile(`(?m)(^|\s)(#|// |; ).*`)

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
