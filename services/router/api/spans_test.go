package api

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/skein-mesh/skein/internal/spantest"
	"github.com/skein-mesh/skein/pkg/apikey"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func TestSpanOfEachMessageNamesItsKey(t *testing.T) {
	recorder, ctx := spantest.New(t)
	s := alone(oneHistory{}, meshv1.State_STATE_READY, nil)
	s.tracer = recorder.Tracer
	key, hash := apikey.Make()
	keys, err := apikey.Load(apikey.List{APIKeys: []apikey.Key{{Name: "chat", SHA256: hash, Scopes: []string{"admin"}}}})
	if err != nil {
		t.Fatal(err)
	}
	messages := []*routerv1.PublishRequest{{Event: "bad"}, {Topic: "t", Event: "good"}}
	batch := &routerv1.PublishBatchRequest{Messages: messages}
	publish := func(ctx context.Context, _ any) (any, error) { return s.PublishBatch(ctx, batch) }
	ctx = metadata.NewIncomingContext(ctx, metadata.Pairs("authorization", "Bearer "+key))
	var current apikey.Current
	current.Replace(keys)
	if _, err := current.Gate(nil, false, nil).Unary(ctx, batch, &grpc.UnaryServerInfo{}, publish); err != nil {
		t.Fatal(err)
	}
	recorder.Expect(t,
		"router publish, skein.event=bad, skein.api_key.name=chat, error.type=InvalidArgument",
		"router publish, skein.event=good, skein.api_key.name=chat, !error.type")
}
