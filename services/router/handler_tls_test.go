package router

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/telemetry"
	"github.com/skein-mesh/skein/internal/testkit"
	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

func TestEachHandlerChoosesTLS(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		certificate := tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "orders"})
		files, err := tlsfiles.Load(certificate, telemetry.Nop().Log)
		if err != nil {
			t.Fatal(err)
		}
		const plain, secure = "127.0.0.1:1", "127.0.0.1:2"
		listeners := map[string]*bufconn.Listener{}
		for address, option := range map[string]grpc.ServerOption{
			plain: grpc.EmptyServerOption{}, secure: grpc.Creds(files.ServerCredentials(false, nil)),
		} {
			server := grpc.NewServer(option)
			handlerv1.RegisterChannelHandlerServer(server, handlerv1.UnimplementedChannelHandlerServer{})
			listeners[address] = bufconn.Listen(1 << 16)
			go server.Serve(listeners[address])
			defer server.Stop()
		}
		dialer := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return listeners[address].DialContext(ctx)
		})
		for _, c := range []struct {
			address, ca string
			reached     bool
		}{
			{"grpc://" + plain, "", true},
			{"grpc://" + plain, certificate.CA, true},
			{"grpcs://" + secure, certificate.CA, true},
			{"grpcs://" + secure, "", false}, // the system does not trust this CA
			{"grpcs://" + plain, certificate.CA, false},
			{"grpcs://" + plain, "", false},
			{plain, "", true},
			{plain, certificate.CA, false},
			{secure, certificate.CA, true},
		} {
			cfg := Default()
			cfg.HandlerCA = c.ca
			deps, err := Deps{Telemetry: telemetry.Nop()}.toHandlers(cfg, dialer)
			if err != nil {
				t.Fatal(err)
			}
			conn, err := deps.Dial(c.address, grpc.EmptyDialOption{})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			_, err = handlerv1.NewChannelHandlerClient(conn).Leave(ctx, &handlerv1.LeaveRequest{})
			if reached := status.Code(err) == codes.Unimplemented; reached != c.reached {
				t.Errorf("%s with the CA %q: got %v, want reached: %t", c.address, c.ca, err, c.reached)
			}
			cancel()
			conn.Close()
		}
		time.Sleep(time.Minute) // virtual time, until the timers of gRPC have ended
	})
}

func TestWarningIfHandlersShareTheAuthorityOfTheFleet(t *testing.T) {
	fleet := tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "router"})
	separate := tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "orders"}).CA
	first, _ := os.ReadFile(separate)
	second, _ := os.ReadFile(fleet.CA)
	bundle := filepath.Join(t.TempDir(), "bundle.crt")
	if err := os.WriteFile(bundle, append(first, second...), 0o600); err != nil {
		t.Fatal(err)
	}
	for ca, want := range map[string]bool{"": false, separate: false, fleet.CA: true, bundle: true} {
		cfg := Default()
		cfg.TLS, cfg.HandlerCA = fleet, ca
		got := slices.ContainsFunc(cfg.Warnings(), func(w conf.Warning) bool { return w.Option == "handler-tls-ca" })
		if got != want {
			t.Errorf("%q: got %v, want a warning: %t", ca, cfg.Warnings(), want)
		}
	}
}

// The other namespaces of such a configuration work, so an upgrade must not prevent its start.
func TestOnlyCheckRejectsADeadHandler(t *testing.T) {
	cfg := Default()
	cfg.ConnectHandler, cfg.HandlerCalls = "ipv4:127.0.0.1:50051", 8
	if err := cfg.Validate(); err != nil {
		t.Errorf("start: got %v, want no error", err)
	}
	if got := cfg.Warnings(); len(got) != 1 || got[0].Option != "connect-handler" {
		t.Errorf("got the warnings %v, want one for connect-handler", got)
	}
	if err := CheckSecrets(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "grpc://HOST:PORT") {
		t.Errorf("check: got %v, want an error with the right form", err)
	}
}
