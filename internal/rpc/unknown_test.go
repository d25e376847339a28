package rpc_test

import (
	"context"
	"encoding/binary"
	"io"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/internal/testkit"
)

// gRPC reads a whole request before interceptors can reject a unary call, so a caller
// without a key could keep many incomplete requests in memory.
func TestUnknownCallersCannotSendSlowly(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		key, sha := apikey.Make()
		s := start(t, rpc.SecuritySettings{Keys: apikey.List{APIKeys: []apikey.Key{{Name: "chat", SHA256: sha, Scopes: []string{"publish"}}}}})
		defer s.stop()
		conn := s.client(rpc.SecuritySettings{})
		defer conn.Close()
		for authorization, want := range map[string]time.Duration{"": 2 * time.Second, "Bearer guess": 2 * time.Second, "Bearer " + key: time.Minute} {
			ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "authorization", authorization), time.Minute)
			began := time.Now()
			stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, healthv1.Health_Check_FullMethodName)
			if err != nil {
				t.Fatal(err)
			}
			err = stream.RecvMsg(&healthv1.HealthCheckResponse{}) // nothing was sent
			if took := time.Since(began); status.Code(err) != codes.DeadlineExceeded || took.Round(time.Second) != want {
				t.Errorf("%.12q: %v after %s, want %s", authorization, err, took, want)
			}
			cancel()
		}
	})
}

// Without TLS, edges and routers have neither a certificate nor an API key. Their streams
// ended after two seconds when API keys were configured for backends.
func TestKeysOfBackendsDoNotEndStreamsOfTheFleet(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		_, sha := apikey.Make()
		settings := rpc.SecuritySettings{Keys: apikey.List{APIKeys: []apikey.Key{{Name: "chat", SHA256: sha, Scopes: []string{"publish"}}}}}
		settings.Gossip.GossipKeys, settings.FleetAuth = []string{oldGossipKey}, "required"
		s := startWith(t, settings, apikey.Rules{healthv1.Health_Watch_FullMethodName: {Scope: apikey.Mesh}})
		defer s.stop()
		conn := s.client(rpc.SecuritySettings{Gossip: settings.Gossip})
		defer conn.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		watch, err := healthv1.NewHealthClient(conn).Watch(ctx, &healthv1.HealthCheckRequest{})
		for err == nil {
			_, err = watch.Recv()
		}
		if took := time.Since(began); took != time.Minute {
			t.Errorf("the stream ended after %s: %v", took, err)
		}
	})
}

func TestWatchingTheHealthNeedsAKey(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		_, sha := apikey.Make()
		s := start(t, rpc.SecuritySettings{Keys: apikey.List{APIKeys: []apikey.Key{{Name: "chat", SHA256: sha, Scopes: []string{"publish"}}}}})
		defer s.stop()
		conn := s.client(rpc.SecuritySettings{})
		defer conn.Close()
		if err := check(t, conn); err != nil {
			t.Errorf("a single check: %v", err)
		}
		watch, err := healthv1.NewHealthClient(conn).Watch(t.Context(), &healthv1.HealthCheckRequest{})
		if err == nil {
			_, err = watch.Recv()
		}
		if status.Code(err) != codes.Unauthenticated {
			t.Errorf("got %v", err)
		}
	})
}

// The server's first frame contains its limits. Clients do not exceed them.
func TestStreamsOfAConnectionAreBounded(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s := start(t, rpc.SecuritySettings{})
		defer s.stop()
		conn, err := s.listener.DialContext(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")); err != nil {
			t.Fatal(err)
		}
		header := make([]byte, 9) // length, type, flags, stream
		if _, err := io.ReadFull(conn, header); err != nil || header[3] != 4 {
			t.Fatalf("no SETTINGS but %v, %v", header, err)
		}
		settings := make([]byte, header[2])
		if _, err := io.ReadFull(conn, settings); err != nil {
			t.Fatal(err)
		}
		got := map[uint16]uint32{}
		for ; len(settings) > 0; settings = settings[6:] {
			got[binary.BigEndian.Uint16(settings)] = binary.BigEndian.Uint32(settings[2:])
		}
		const maxConcurrentStreams, maxHeaderListSize = 3, 6
		if got[maxConcurrentStreams] != 4096 || got[maxHeaderListSize] != 64<<10 {
			t.Errorf("got %v", got)
		}
	})
}
