package rpc_test

import (
	"strings"
	"testing"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/gossipkey"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/testkit"
)

const oldGossipKey, newGossipKey = "AAAAAAAAAAAAAAAAAAAAAA==", "AQEBAQEBAQEBAQEBAQEBAQ=="

func TestWhoIsAServiceWithoutTLS(t *testing.T) {
	old, both := []string{oldGossipKey}, []string{newGossipKey, oldGossipKey}
	_, hash := apikey.Make()
	backends := []apikey.Key{{Name: "chat", SHA256: hash, Scopes: []string{"admin"}}}

	for name, c := range map[string]struct {
		auth           gossipkey.Auth
		apiKeys        []apikey.Key
		server, caller []string // their gossip keys
		refusal        string
	}{
		"the same key":             {"required", backends, old, old, ""},
		"no key":                   {"required", backends, old, nil, "it needs the gossip key"},
		"no key, and an open API":  {"required", nil, old, nil, "it needs the gossip key"},
		"a key that is being left": {"required", backends, both, old, ""},
		"a key that came too soon": {"required", backends, old, both, "another gossip key"},
		"optional":                 {"optional", backends, old, nil, ""},
		"none":                     {"none", backends, nil, nil, ""},
		"unstated":                 {"", nil, nil, nil, ""},
		"unstated, with API keys":  {"", backends, old, old, "it needs a client certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				settings := rpc.SecuritySettings{
					FleetAuth: c.auth, Gossip: gossipkey.Options{GossipKeys: c.server}, Keys: apikey.List{APIKeys: c.apiKeys},
				}
				s := startWith(t, settings, apikey.Rules{healthv1.Health_Check_FullMethodName: {Scope: apikey.Mesh}})
				defer s.stop()
				conn := s.client(rpc.SecuritySettings{Gossip: gossipkey.Options{GossipKeys: c.caller}})
				defer conn.Close()

				_, err := healthv1.NewHealthClient(conn).Check(t.Context(), &healthv1.HealthCheckRequest{})
				if (err == nil) != (c.refusal == "") || !strings.Contains(status.Convert(err).Message(), c.refusal) {
					t.Errorf("got %v, want %q", err, c.refusal)
				}
			})
		})
	}
}
