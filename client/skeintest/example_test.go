package skeintest_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/client/handler"
	"github.com/skein-mesh/skein/client/skeintest"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

var t *testing.T // stands for the parameter of your test

// Paste the body of this function into a test.
func Example() {
	say := func(_ context.Context, push *handler.Push[struct{}], payload map[string]string) error {
		push.Broadcast("message", payload)
		return nil
	}
	server := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(server, handler.New(handler.OnPush("room:*", "say", say)))

	// An app would use its own skein.yaml.
	config := filepath.Join(t.TempDir(), "skein.yaml")
	rules := `namespaces: [{topics: "room:*", join: open, push: handler, handler: "grpc://${APP_GRPC}"}]`
	if err := os.WriteFile(config, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}

	skein := skeintest.Start(t, "--config", config)
	skein.Serve(server)

	ada := skein.Join(t, skeintest.Login{}, "room:1", nil)
	bob := skein.Join(t, skeintest.Login{}, "room:1", nil)
	ada.Send(t, "say", `{"text": "Hello"}`)
	bob.Expect(t, "message", `{"text": "Hello"}`)
}
