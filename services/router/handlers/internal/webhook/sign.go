package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// minSecret is the minimum size of a key in the Standard Webhooks specification, in bytes.
const minSecret = 24

// Secrets are the keys that sign requests. There are two while one replaces the other.
type Secrets [][]byte

// ParseSecrets reads secrets in base64, with or without the prefix whsec_. Its errors contain
// no part of a secret.
func ParseSecrets(texts []string) (Secrets, error) {
	var keys Secrets
	for i, text := range texts {
		encoded := strings.TrimPrefix(strings.TrimSpace(text), "whsec_")
		key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
		if err != nil || len(key) < minSecret {
			return nil, fmt.Errorf("secret %d is not whsec_ and at least %d bytes in base64; create one with: echo whsec_$(openssl rand -base64 32)", i+1, minSecret)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// sign sets the headers of Standard Webhooks.
func (s Secrets) sign(h http.Header, id string, now time.Time, body []byte) {
	timestamp := strconv.FormatInt(now.Unix(), 10)
	h.Set("Webhook-Id", id)
	h.Set("Webhook-Timestamp", timestamp)
	var signatures []string
	for _, key := range s {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		signatures = append(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	if len(signatures) > 0 {
		h.Set("Webhook-Signature", strings.Join(signatures, " "))
	}
}
