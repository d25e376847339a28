package apikey

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/skein-mesh/skein/internal/gossipkey"
)

// proofHeader is the metadata with which a service shows that it has the gossip key.
const proofHeader = "skein-fleet"

// Fleet recognizes the services of a fleet without TLS. They send an HMAC of the gossip key with each call, so that
// the key itself never travels. The zero value has no key, and states nothing.
type Fleet struct {
	auth   gossipkey.Auth
	proofs []string // one for each key
}

// NewFleet reads the gossip keys of valid options.
func NewFleet(options gossipkey.Options, auth gossipkey.Auth) (Fleet, error) {
	keys, err := options.Read()
	if err != nil {
		return Fleet{}, err
	}

	f := Fleet{auth: auth}
	for _, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(proofHeader))
		f.proofs = append(f.proofs, hex.EncodeToString(mac.Sum(nil)))
	}
	return f, nil
}

// Send returns the gRPC options that send the proof of the first key with every call.
func (f Fleet) Send() []grpc.DialOption {
	if len(f.proofs) == 0 {
		return nil
	}
	return []grpc.DialOption{grpc.WithPerRPCCredentials(credential{proofHeader: f.proofs[0]})}
}

// admits reports whether a caller may make the calls between services. If the configuration does not state that, they
// are as open as the API, so API keys can never be bypassed by accident.
func (f Fleet) admits(ctx context.Context, apiIsOpen bool) bool {
	if f.auth == "" {
		return apiIsOpen
	}
	return f.auth.AcceptsStrangers() || slices.ContainsFunc(metadata.ValueFromIncomingContext(ctx, proofHeader), f.knows)
}

func (f Fleet) knows(sent string) bool {
	return slices.ContainsFunc(f.proofs, func(proof string) bool { return hmac.Equal([]byte(proof), []byte(sent)) })
}

// lack says what a caller that is not admitted needs.
func (f Fleet) lack(ctx context.Context) string {
	switch {
	case f.auth == "":
		return "it needs a client certificate"
	case len(metadata.ValueFromIncomingContext(ctx, proofHeader)) == 0:
		return "it needs the gossip key; set gossip-key-file or gossip-keys on the caller"
	}
	return "the caller has another gossip key than this process"
}
