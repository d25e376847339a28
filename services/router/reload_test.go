package router_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func (f *fleet) reloadKeys(keys ...apikey.Key) error {
	f.config.APIKeys = keys
	f.config.Auth = "none" // the option applies only at the start, but a fleet with keys must state it
	return f.nodes[0].Reload(f.t.Context(), f.config)
}

// listen subscribes, and returns a function that waits for the next message.
func listen(ctx context.Context, t *testing.T, api routerv1.RouterServiceClient, topic string) (next func() error) {
	t.Helper()
	stream, err := api.Subscribe(ctx, &routerv1.SubscribeRequest{Topics: []*routerv1.TopicSubscription{{Pattern: topic}}})
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() error { _, err := stream.Recv(); return err }
}

func TestStreamsEndWithTheirKeys(t *testing.T) {
	for name, protected := range map[string]bool{"plaintext": false, "TLS": true} {
		t.Run(name, func(t *testing.T) {
			var d doors
			inSecureFleet(t, 1, d.secure(protected), func(t *testing.T, f *fleet) {
				conn := d.outsider(t, f, f.nodes[0])
				defer conn.Close()
				api := routerv1.NewRouterServiceClient(conn)
				removed, stays := listen(d.as(t, "listener"), t, api, "lobby"), listen(d.as(t, "rooms"), t, api, "lobby")
				narrowed := listen(d.as(t, "rooms"), t, api, "room:*")
				idle, err := reflectionv1.NewServerReflectionClient(conn).ServerReflectionInfo(d.as(t, "listener"))
				if err != nil {
					t.Fatal(err)
				}
				f.converge()
				if err := f.reloadKeys(apikey.Key{Name: "renamed", SHA256: apikey.SHA256(d.keys["rooms"]), Scopes: []string{"admin"}, Topics: []string{"lobby"}}); err != nil {
					t.Fatal(err)
				}
				_, published := api.Publish(d.as(t, "rooms"), message("lobby", "e"))
				_, refused := api.Publish(d.as(t, "publisher"), message("lobby", "e"))
				_, waited := idle.Recv()
				for i, c := range []struct {
					err  error
					want codes.Code
				}{
					{published, codes.OK}, {stays(), codes.OK}, {narrowed(), codes.PermissionDenied},
					{refused, codes.Unauthenticated}, {removed(), codes.Unauthenticated}, {waited, codes.Unauthenticated},
				} {
					if status.Code(c.err) != c.want {
						t.Errorf("call %d: got %v, want %s", i, c.err, c.want)
					}
				}

				// Without keys, TLS still requires a certificate.
				if err := f.reloadKeys(); (err == nil) != protected {
					t.Errorf("removal of the last key: %v", err)
				}
				if _, err := api.Publish(t.Context(), message("lobby", "e")); err == nil {
					t.Error("the API is open")
				}
				if err := f.reloadKeys(apikey.Key{Name: "again", SHA256: apikey.SHA256(d.keys["publisher"]), Scopes: []string{"publish"}}); err != nil {
					t.Fatal(err)
				}
				if err := tries["publish"](d.as(t, "publisher"), d.outsider(t, f, f.nodes[0])); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestKeysRotateInTheirFile(t *testing.T) {
	open := func(t *testing.T) rpc.Security {
		security, err := rpc.Secure(rpc.SecuritySettings{}, telemetry.Nop())
		if err != nil {
			t.Fatal(err)
		}
		return security
	}
	inSecureFleet(t, 1, open, func(t *testing.T, f *fleet) {
		n, key := f.nodes[0], apikey.Key{Name: "chat", File: filepath.Join(t.TempDir(), "key"), Scopes: []string{"publish"}}
		anonymous := listen(t.Context(), t, n.api, "lobby")
		first, _ := apikey.Make()
		second, _ := apikey.Make()
		for _, c := range []struct {
			content              string
			valid, first, second bool
		}{
			{first + "\n", true, true, false},
			{first + second + "\n", false, true, false},
			{first + "\n" + second[:9], false, true, false},
			{"", false, true, false},
			{first[:40], false, true, false}, // long enough for a key
			{"'" + first + "'\n# new\n'" + second + "'\n", true, true, true},
			{second, true, false, true},
		} {
			if err := os.WriteFile(key.File, []byte(c.content), 0o600); err != nil {
				t.Fatal(err)
			}
			err := f.reloadKeys(key)
			works := func(key string) bool { return tries["publish"](apikey.With(t.Context(), key), n.conn) == nil }
			if (err == nil) != c.valid || works(first) != c.first || works(second) != c.second {
				t.Errorf("%q: the keys work: %t, %t, after %v", c.content, works(first), works(second), err)
			}
		}
		if err := anonymous(); status.Code(err) != codes.Unauthenticated {
			t.Errorf("a stream without a key: %v", err)
		}
		f.config.APIKeys = nil
		if err := errors.Join(n.Reload(rpc.Undoing(t.Context()), f.config), n.publish(t, "lobby", "e")); err != nil {
			t.Errorf("the keys were not undone: %v", err)
		}
	})
}

func TestAFailedReloadChangesNothing(t *testing.T) {
	inFleet(t, 1, func(t *testing.T, f *fleet) {
		n, cfg := f.nodes[0], f.config
		cfg.Namespaces = []namespace.Namespace{{Topics: "room:*", Join: namespace.JoinOpen, Push: namespace.PushRelay, History: namespace.History{Size: 1, TTL: time.Hour}}}
		cfg.Namespaces[0].SetDefaults()
		hasHistory := func() bool {
			resp, err := n.api.Publish(t.Context(), message("room:1", "e"))
			if err != nil {
				t.Fatal(err)
			}
			shared := n.Node().Describe().GetSharedOptions()["topics with a history"]
			if (resp.GetCursor() != "") != (shared == "room:*") {
				t.Errorf("cursor %q, but the node reports %q", resp.GetCursor(), shared)
			}
			return resp.GetCursor() != ""
		}
		cfg.HandlerSecretFile = filepath.Join(t.TempDir(), "missing")
		if err := n.Reload(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "handler-secret-file") || hasHistory() {
			t.Errorf("got %v", err)
		}
		cfg.HandlerSecretFile = ""
		if err := n.Reload(t.Context(), cfg); err != nil || !hasHistory() {
			t.Errorf("got %v", err)
		}
	})
}
