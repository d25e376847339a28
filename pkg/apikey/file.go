package apikey

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// joinedKeys matches two keys of [Make] in one line, as after an append to a file without a final line break.
var joinedKeys = regexp.MustCompile(`skein_[\w-]{43}.?skein_[\w-]{43}`)

// readFile returns the hashes of the keys in a file. It has two while one replaces the other.
func readFile(path string) ([]hash, error) {
	keys, err := keyfile.Lines(path)
	if err != nil {
		return nil, err
	}
	var hashes []hash
	for _, key := range keys {
		if len(key) < minKey || len(key) > maxKey || strings.ContainsAny(key, " \t\x00") || joinedKeys.MatchString(key) {
			return nil, fmt.Errorf("file %s must contain one key of %d to %d bytes in each line", path, minKey, maxKey)
		}
		hashes = append(hashes, hashOf(key))
	}
	return hashes, nil
}
