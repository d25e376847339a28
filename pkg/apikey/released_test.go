package apikey_test

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/pkg/apikey"
	"github.com/skein-mesh/skein/pkg/refusal"
	"github.com/skein-mesh/skein/pkg/telemetry"
)

func TestNewGateChecksItsKeys(t *testing.T) {
	key, hash := apikey.Make()
	list := apikey.List{APIKeys: []apikey.Key{{Name: "chat", SHA256: hash, Scopes: []string{"admin"}}}}
	keys, err := apikey.Load(list)
	if err != nil {
		t.Fatal(err)
	}
	refusals, err := refusal.New(telemetry.Nop().Log, telemetry.Nop().Meter)
	if err != nil {
		t.Fatal(err)
	}
	check := apikey.NewGate(nil, keys, false, refusals).Unary
	serve := func(context.Context, any) (any, error) { return "served", nil }
	for sent, want := range map[string]codes.Code{key: codes.OK, "wrong": codes.Unauthenticated} {
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("authorization", "Bearer "+sent))
		if _, err := check(ctx, nil, &grpc.UnaryServerInfo{FullMethod: "/a.B/C"}, serve); status.Code(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
