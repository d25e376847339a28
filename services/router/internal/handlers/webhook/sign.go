package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// minSecret is the minimum size of a key in the Standard Webhooks specification, in bytes.
const minSecret = 24

// secretPrefix begins a secret in that specification.
const secretPrefix = "whsec_"

// Secrets are the keys that sign requests. There are two while one replaces the other.
type Secrets [][]byte

// ParseSecrets reads secrets in base64, with or without the prefix whsec_. A text can contain
// several. Its errors contain no part of a secret.
func ParseSecrets(texts []string) (Secrets, error) {
	var keys Secrets
	number := 0
	for _, text := range texts {
		trimmed := strings.TrimPrefix(strings.TrimSpace(text), secretPrefix)
		for encoded := range strings.SplitSeq(trimmed, secretPrefix) {
			found := readings(strings.TrimRight(encoded, ", \t\r\n"))
			number++
			if found == nil {
				return nil, fmt.Errorf("secret %d is not whsec_ and at least %d bytes in base64; create one with: echo whsec_$(openssl rand -base64 32)", number, minSecret)
			}
			keys = append(keys, found...)
		}
	}
	return keys, nil
}

// readings returns the keys that a text without prefixes can mean. Several lines can be one long
// secret, as openssl wraps it, or a secret each. A request has a signature for each reading.
func readings(text string) (keys Secrets) {
	if key := decodeSecret(text); key != nil {
		keys = Secrets{key}
	}

	var each Secrets
	for line := range strings.FieldsSeq(text) {
		key := decodeSecret(line)
		if key == nil || line == text {
			return keys
		}
		each = append(each, key)
	}
	return append(keys, each...)
}

// decodeSecret returns nil if the text is no key.
func decodeSecret(text string) []byte {
	key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "="))
	if err != nil || len(key) < minSecret {
		return nil
	}
	return key
}

// sign adds the headers of Standard Webhooks.
func (s Secrets) sign(header fields, id string, now time.Time, body []byte) fields {
	timestamp := strconv.FormatInt(now.Unix(), 10)
	header = header.with("Webhook-Id", id).with("Webhook-Timestamp", timestamp)

	var signatures []string
	for _, key := range s {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		signatures = append(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	if len(signatures) > 0 {
		header = header.with("Webhook-Signature", strings.Join(signatures, " "))
	}
	return header
}
