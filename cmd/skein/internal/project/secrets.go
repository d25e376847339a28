package project

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/token"
)

// Files with secrets. Each kind has a folder, so that a container can mount only those that it needs.
const (
	secretVariablesFile = "secrets/fleet.env"
	gossipFile          = "secrets/gossip/gossip.keys"
	tokenKeysFile       = "secrets/tokens/token.keys"
	handlerFile         = "secrets/handler/handler.secrets"
	apiFolder           = "secrets/api"
	backendKeyFile      = apiFolder + "/backend/key"
	verifyKeyFile       = "secrets/tokens/verify.pub"
	verifyTokenFile     = "secrets/verify/token"
)

// verifyLifetime is long, because nothing renews the token. It has an expiry for fleets that require one.
const verifyLifetime = 10 * 365 * 24 * time.Hour

// createSecrets creates those that are missing, and returns their names. It changes no existing key.
func (p *project) createSecrets() (created []string, err error) {
	text, err := os.ReadFile(p.path(optionsFile))
	if err != nil {
		return nil, err
	}
	options, err := parseOptions(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.path(optionsFile), err)
	}

	secrets := map[string]string{
		secretVariablesFile: "SKEIN_VALKEY_PASSWORD=" + rand.Text(),
		gossipFile:          base64.StdEncoding.EncodeToString(randomKey()),
		tokenKeysFile:       base64.RawURLEncoding.EncodeToString(randomKey()),
		handlerFile:         "whsec_" + base64.StdEncoding.EncodeToString(randomKey()),
	}
	for _, entry := range items(valueOf(options, "api_keys")) {
		if file := path.Clean(textOf(valueOf(entry, "file"))); strings.HasPrefix(file, apiFolder+"/") {
			secrets[file], _ = apikey.Make()
		}
	}

	if err := p.makeFolder(apiFolder); err != nil {
		return nil, err
	}
	// The user may have created the folder.
	if err := os.Chmod(p.path("secrets"), privateFolder); err != nil { //nolint:gosec // a folder
		return nil, err
	}

	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		if p.has(name) {
			continue
		}
		if err := p.writeSecret(name, []byte(secrets[name]+"\n")); err != nil {
			return created, err
		}
		created = append(created, name)
	}

	if p.has(verifyTokenFile) && p.has(verifyKeyFile) {
		return created, nil
	}
	if err := p.protectVerifyFiles(); err != nil {
		return created, err
	}
	return append(created, verifyKeyFile, verifyTokenFile), p.createVerifyToken(options)
}

// protectVerifyFiles keeps what the user may have put into the two files that createVerifyToken overwrites.
func (p *project) protectVerifyFiles() error {
	keys, err := os.ReadFile(p.path(verifyKeyFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	_, further := pem.Decode(keys)
	if len(bytes.TrimSpace(further)) > 0 {
		return fmt.Errorf("%s has further keys, which a new token of verify would revoke; move them to another file, "+
			"and add that to token_keys", p.path(verifyKeyFile))
	}

	if !p.has(verifyTokenFile) {
		return nil
	}
	p.note("Moved the previous token of verify to %s.old.", verifyTokenFile)
	return os.Rename(p.path(verifyTokenFile), p.path(verifyTokenFile+".old"))
}

func (p *project) writeSecret(name string, text []byte) error {
	if name == secretVariablesFile { // no container reads it
		return p.write(name, text, private)
	}
	return p.write(name, text, readable)
}

func randomKey() []byte {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	return key
}

// createVerifyToken signs the token of skein verify with a key of its own, and discards the private half. So the
// token outlasts each rotation of the application's keys, and nobody can sign another one.
func (p *project) createVerifyToken(options *yaml.Node) error {
	const algorithm = "ES256"
	signingKey, publicKey, err := token.Generate(algorithm)
	if err != nil {
		return err
	}
	signer, err := token.NewSigner(signingKey, algorithm)
	if err != nil {
		return err
	}

	claims := map[string]any{
		"sub": "skein-verify", "skein_verify": "fleet", "topics": []string{"skein-verify:*"},
		"exp": time.Now().Add(verifyLifetime).Unix(),
	}
	if issuer := textOf(valueOf(options, "token_issuer")); issuer != "" {
		claims["iss"] = issuer
	}
	if audiences := listOf(valueOf(options, "token_audience")); len(audiences) > 0 {
		claims["aud"] = audiences[0]
	}
	signed, err := signer.Sign(claims, "")
	if err != nil {
		return err
	}

	if err := p.writeSecret(verifyKeyFile, publicKey); err != nil {
		return err
	}
	return p.writeSecret(verifyTokenFile, []byte(signed+"\n"))
}
