//go:build bench && linux

package bench

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/skein-mesh/skein/internal/rpc"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// callsAmongSockets measures calls that concern one user, topic or page. Ten times the sockets should not make them
// dearer.
func callsAmongSockets(t *testing.T, c contender) (figures []figure) {
	if c.folder == "" {
		return nil
	}

	var few, many []figure
	t.Run("few", func(t *testing.T) { few = callCosts(t, c, sized(900)) })
	t.Run("many", func(t *testing.T) { many = callCosts(t, c, sized(9000)) })
	for i := range min(len(few), len(many)) {
		figures = append(figures,
			figure{name: "CPU per " + many[i].name + ", us", value: many[i].value},
			figure{name: "growth of a " + many[i].name, value: many[i].value / few[i].value})
	}
	return figures
}

// callCosts gives each socket its own user and topic.
func callCosts(t *testing.T, c contender, sockets int) (costs []figure) {
	secret, file := rand.Text()+"!"+rand.Text(), filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(file, asJWK(secret), 0o600))
	s := c.start(t, setup{flags: []string{"--connect", "token", "--token-keys", file}})
	connect(t, population{Edges: s.listen, Sockets: sockets, PerTopic: 1, Joins: 1, Concurrency: 50, Secret: secret})

	conn, err := rpc.DialBackend(s.grpc, "{}")
	check(t, err)
	defer conn.Close()
	admin, router, ctx := adminv1.NewAdminServiceClient(conn), routerv1.NewRouterServiceClient(conn), t.Context()

	// Many calls keep a single garbage collection from deciding the figure.
	calls := sized(2000)
	measure := func(name string, call func(n int) (any, error)) {
		each := s.measure(t, calls, func() {
			for n := range calls {
				_, err := call(n)
				check(t, err)
			}
		})
		costs = append(costs, figure{name: name, value: each.micros})
	}

	measure("list of a user's connections", func(n int) (any, error) {
		return admin.ListConnections(ctx, &adminv1.ListConnectionsRequest{User: fmt.Sprint("user-", n%sockets)})
	})
	measure("page of connections", func(int) (any, error) {
		return admin.ListConnections(ctx, &adminv1.ListConnectionsRequest{PageSize: 10})
	})
	measure("page of topics", func(int) (any, error) {
		return admin.ListTopics(ctx, &adminv1.ListTopicsRequest{PageSize: 10})
	})
	measure("trace of a topic", func(n int) (any, error) {
		return admin.TracePublish(ctx, &adminv1.TracePublishRequest{Topic: topicName(n % sockets)})
	})

	// The calls that end something take different clients, whose return is a part of their cost.
	calls = min(200, sockets/3)
	measure("close of a topic", func(n int) (any, error) {
		everybody := &routerv1.CloseChannelsRequest_AllUsers{AllUsers: true}
		return router.CloseChannels(ctx, &routerv1.CloseChannelsRequest{Topic: topicName(n), Target: everybody})
	})
	measure("disconnect", func(n int) (any, error) {
		user := &routerv1.DisconnectRequest_User{User: fmt.Sprint("user-", calls+n)}
		return router.Disconnect(ctx, &routerv1.DisconnectRequest{Target: user})
	})
	return costs
}

// asJWK returns a secret for token_keys, in which the programs of -before read it too.
func asJWK(secret string) []byte {
	return []byte(`{"kty": "oct", "k": "` + base64.RawURLEncoding.EncodeToString([]byte(secret)) + `"}`)
}
