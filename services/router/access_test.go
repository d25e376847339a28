package router_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// doors has the API keys of a secure fleet, and what clients need to connect to it.
type doors struct {
	keys map[string]string // by name
	ca   tlsfiles.TLS      // for callers without a certificate
	log  *testkit.Log
}

// secure returns the security for [inSecureFleet].
func (d *doors) secure(protected bool) func(t *testing.T) rpc.Security {
	return func(t *testing.T) rpc.Security {
		t.Helper()
		d.keys, d.log = map[string]string{}, &testkit.Log{}
		settings := rpc.SecuritySettings{FleetAuth: "required"}
		settings.Gossip.GossipKeys = []string{"AAAAAAAAAAAAAAAAAAAAAA=="}
		for _, k := range []apikey.Key{
			{Name: "publisher", Scopes: []string{"publish"}},
			{Name: "listener", Scopes: []string{"subscribe", "inspect"}},
			{Name: "rooms", Scopes: []string{"publish", "subscribe", "inspect", "disconnect"}, Topics: []string{"room:*", "lobby"}},
			{Name: "operator", Scopes: []string{"admin"}},
		} {
			d.keys[k.Name], k.SHA256 = apikey.Make()
			settings.Keys.APIKeys = append(settings.Keys.APIKeys, k)
		}
		if protected {
			authority := tlstest.New(t)
			settings.TLS = authority.Files(t, t.TempDir(), tlstest.Leaf{Name: "fleet", Until: time.Now().Add(time.Hour)})
			settings.TLS.Name = "fleet"
			d.ca = tlsfiles.TLS{CA: settings.TLS.CA, Name: "fleet"}
		}
		tel := telemetry.Nop()
		tel.Log = d.logger()
		security, err := rpc.Secure(settings, tel)
		if err != nil {
			t.Fatal(err)
		}
		return security
	}
}

func (d *doors) logger() *slog.Logger { return slog.New(slog.NewTextHandler(d.log, nil)) }

// outsider connects to a router without a certificate.
func (d *doors) outsider(t *testing.T, f *fleet, n *node) *grpc.ClientConn {
	t.Helper()
	outside, err := rpc.Secure(rpc.SecuritySettings{TLS: d.ca}, telemetry.Nop())
	if err != nil {
		t.Fatal(err)
	}
	conn, err := rpc.Dial("passthrough:///"+n.id, append(outside.Client(), f.dialer())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// as returns a context with an API key, or without a key for "".
func (d *doors) as(t *testing.T, name string) context.Context {
	t.Helper()
	key, ok := d.keys[name]
	switch {
	case ok:
	case name == "":
		return t.Context()
	default:
		key = "unknown"
	}
	return metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+key)
}

// tries has one function for each kind of call. It returns the error of the call.
var tries = map[string]func(ctx context.Context, conn *grpc.ClientConn) error{
	"health": func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{})
		return err
	},
	"publish": func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := routerv1.NewRouterServiceClient(conn).Publish(ctx, message("room:1", "e"))
		return err
	},
	"publish elsewhere": func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := routerv1.NewRouterServiceClient(conn).PublishBatch(ctx, &routerv1.PublishBatchRequest{
			Messages: []*routerv1.PublishRequest{message("room:1", "e"), message("other:1", "e")},
		})
		return err
	},
	"subscribe":                    subscribing("lobby"),
	"subscribe to all below lobby": subscribing("room:1", "lobby*"),
	"subscribe to rooms":           subscribing("room:*", "lobby"),
	"topic": func(ctx context.Context, conn *grpc.ClientConn) error {
		for i := range 8 { // owned by different routers
			if _, err := adminv1.NewAdminServiceClient(conn).TracePublish(ctx, &adminv1.TracePublishRequest{Topic: fmt.Sprintf("room:%d", i)}); err != nil {
				return err
			}
		}
		return nil
	},
	"close channels": func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := routerv1.NewRouterServiceClient(conn).CloseChannels(ctx, &routerv1.CloseChannelsRequest{
			Topic: "room:1", Target: &routerv1.CloseChannelsRequest_AllUsers{AllUsers: true},
		})
		return err
	},
	"disconnect a user": func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := routerv1.NewRouterServiceClient(conn).Disconnect(ctx, &routerv1.DisconnectRequest{Target: &routerv1.DisconnectRequest_User{User: "ada"}})
		return err
	},
	"members": func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := adminv1.NewAdminServiceClient(conn).ListMembers(ctx, &adminv1.ListMembersRequest{})
		return err
	},
	"clear a room": clearing("room:1"),
	"clear a hall": clearing("hall:1"),
	"list topics":  listing(""),
	"list rooms":   listing("room:"),
	"set sampling": settingSampling,
	"attach": func(ctx context.Context, conn *grpc.ClientConn) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := meshv1.NewMeshServiceClient(conn).Attach(ctx)
		if err != nil {
			return err
		}
		if err := stream.Send(&meshv1.AttachRequest{Hello: &meshv1.Hello{Id: "e", Incarnation: 1}}); err != nil {
			return err
		}
		_, err = stream.Recv()
		return err
	},
	"call a handler": func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := joinThrough(ctx, conn, "")
		return err
	},
}

func clearing(topic string) func(ctx context.Context, conn *grpc.ClientConn) error {
	return func(ctx context.Context, conn *grpc.ClientConn) error {
		client := routerv1.NewRouterServiceClient(conn)
		_, err := client.ClearHistory(ctx, &routerv1.ClearHistoryRequest{Topic: topic})
		return err
	}
}

func listing(prefix string) func(ctx context.Context, conn *grpc.ClientConn) error {
	return func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := adminv1.NewAdminServiceClient(conn).ListTopics(ctx, &adminv1.ListTopicsRequest{Prefix: prefix})
		return err
	}
}

func settingSampling(ctx context.Context, conn *grpc.ClientConn) error {
	_, err := adminv1.NewAdminServiceClient(conn).SetSampling(ctx, &adminv1.SetSamplingRequest{Topics: "room:1"})
	return err
}

func subscribing(patterns ...string) func(ctx context.Context, conn *grpc.ClientConn) error {
	return func(ctx context.Context, conn *grpc.ClientConn) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := routerv1.NewRouterServiceClient(conn).Subscribe(ctx, subscribe(patterns...))
		if err != nil {
			return err
		}
		_, err = stream.Recv()
		return err
	}
}

// codeOf returns the code of an error if authorization rejected the call, otherwise OK.
func codeOf(err error) codes.Code {
	if code := status.Code(err); code == codes.Unauthenticated || code == codes.PermissionDenied {
		return code
	}
	return codes.OK
}

func TestAuthorizationOfCalls(t *testing.T) {
	const ok, anonymous, denied = codes.OK, codes.Unauthenticated, codes.PermissionDenied
	callers := []string{"", "stranger", "publisher", "listener", "rooms", "operator"}
	for call, want := range map[string][]codes.Code{
		"health":                       {ok, ok, ok, ok, ok, ok},
		"publish":                      {anonymous, anonymous, ok, denied, ok, ok},
		"clear a room":                 {anonymous, anonymous, denied, denied, ok, ok},
		"clear a hall":                 {anonymous, anonymous, denied, denied, denied, ok},
		"publish elsewhere":            {anonymous, anonymous, ok, denied, denied, ok},
		"subscribe":                    {anonymous, anonymous, denied, ok, ok, ok},
		"subscribe to all below lobby": {anonymous, anonymous, denied, ok, denied, ok},
		"subscribe to rooms":           {anonymous, anonymous, denied, ok, ok, ok},
		"topic":                        {anonymous, anonymous, denied, ok, ok, ok},
		"close channels":               {anonymous, anonymous, denied, denied, ok, ok},
		"disconnect a user":            {anonymous, anonymous, denied, denied, denied, ok},
		"members":                      {anonymous, anonymous, denied, ok, denied, ok},
		"list topics":                  {anonymous, anonymous, denied, ok, denied, ok},
		"list rooms":                   {anonymous, anonymous, denied, ok, ok, ok},
		"set sampling":                 {anonymous, anonymous, denied, denied, denied, ok},
		"attach":                       {anonymous, anonymous, anonymous, anonymous, anonymous, anonymous},
		"call a handler":               {anonymous, anonymous, anonymous, anonymous, anonymous, anonymous},
	} {
		t.Run(call, func(t *testing.T) {
			d := &doors{}
			inSecureFleet(t, 2, d.secure(true), func(t *testing.T, f *fleet) {
				for i, caller := range callers {
					err := tries[call](d.as(t, caller), d.outsider(t, f, f.nodes[0]))
					if codeOf(err) != want[i] {
						t.Errorf("caller %q: %v, want %v", caller, err, want[i])
					}
				}
				if err := tries[call](t.Context(), f.nodes[0].conn); codeOf(err) != ok {
					t.Errorf("with a certificate: %v", err)
				}
			})
		})
	}
}

func TestRefusedCallsAreLoggedWithoutTheKey(t *testing.T) {
	d := &doors{}
	inSecureFleet(t, 1, d.secure(true), func(t *testing.T, f *fleet) {
		conn := d.outsider(t, f, f.nodes[0])
		for range 5 {
			_ = tries["members"](d.as(t, "publisher"), conn)
			_ = tries["members"](d.as(t, "stranger"), conn)
		}
		text := d.log.String()
		if strings.Count(text, "call refused") != 2 || !strings.Contains(text, `caller="key publisher"`) || strings.Contains(text, d.keys["publisher"]) {
			t.Errorf("log is %q", text)
		}
		err := tries["members"](d.as(t, "publisher"), conn)
		if want := "API key publisher does not have the scope inspect"; status.Convert(err).Message() != want {
			t.Errorf("got %v, want %q", err, want)
		}
	})
}

// Without TLS there are no certificates. Services connect to each other with the gossip key,
// and a router passes the key of its caller on to other routers.
func TestAPIKeysWithoutTLS(t *testing.T) {
	d := &doors{}
	inSecureFleet(t, 2, d.secure(false), func(t *testing.T, f *fleet) {
		conn := d.outsider(t, f, f.nodes[0])
		for call, want := range map[string]codes.Code{
			"attach": codes.Unauthenticated, "topic": codes.OK, "subscribe": codes.OK, "publish": codes.PermissionDenied,
		} {
			if err := tries[call](d.as(t, "listener"), conn); codeOf(err) != want {
				t.Errorf("%s: %v, want %v", call, err, want)
			}
		}
		if err := tries["topic"](t.Context(), conn); codeOf(err) != codes.Unauthenticated {
			t.Errorf("without a key: %v", err)
		}
	})
}
