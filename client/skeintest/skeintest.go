// Package skeintest runs the real skein program for the tests of a Go backend, and plays its clients.
//
//	skein := skeintest.Start(t, "--config", "skein.yaml")
//	skein.Serve(newGRPCServer(skein.Client))
//
//	room := skein.Join(t, skeintest.Login{Token: token}, "room:1", nil)
//	room.Send(t, "say", `{"text": "Hello"}`)
//	room.Expect(t, "message", `{"author": "ada", "text": "Hello"}`)
//
// A payload is a string with a JSON object, a value that encoding/json encodes as an object, or nil for an empty
// object. Binary payloads are not supported. Each call waits for at most 30 seconds.
package skeintest

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/skein-mesh/skein/client"
)

const (
	patience = 30 * time.Second
	stopTime = 5 * time.Second // between SIGTERM and SIGKILL
	freePort = "127.0.0.1:0"
)

// Server is a running Skein.
type Server struct {
	Client *client.Client // calls its API
	Router string         // host:port of the gRPC API, for a backend that makes its own client
	Socket string         // URL for browsers, such as "ws://127.0.0.1:40731/socket"

	tb       testing.TB
	handlers net.Listener
	stop     func() // waits for the process to exit; may be called again
}

// Start runs "skein dev" with further arguments, such as "--config", "skein.yaml", until the test ends. It uses free
// ports and no API keys, so tests can run in parallel. If the test fails, it shows Skein's log.
//
// The program must be in PATH, or in the folder that the environment variable SKEIN_BIN names. It inherits the test's
// environment, and uses any database or Redis that its configuration names.
//
// go test does not reuse a cached result after a change of the program, of the configuration file, or of a file or
// variable that the configuration names.
func Start(tb testing.TB, args ...string) *Server {
	tb.Helper()
	handlers, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", freePort)
	if err != nil {
		tb.Fatalf("skeintest: %v", err)
	}
	tb.Cleanup(func() { _ = handlers.Close() }) // the server of Serve may have closed it

	s := &Server{tb: tb, handlers: handlers}
	s.launch(args)

	s.Client, err = client.New([]string{s.Router}, client.Options{})
	if err != nil {
		tb.Fatalf("skeintest: %v", err)
	}
	tb.Cleanup(func() { _ = s.Client.Close() }) // the backend may have closed it
	return s
}

// launch starts the process, and waits for its addresses.
func (s *Server) launch(args []string) {
	tb := s.tb
	tb.Helper()

	// The test's context ends before its cleanup functions run, which may still need Skein.
	ctx, terminate := context.WithCancel(context.WithoutCancel(tb.Context()))
	tb.Cleanup(terminate)

	var log strings.Builder
	cmd := command(ctx, args)
	declareInputs(cmd.Path, args)
	cmd.Env = append(os.Environ(), "APP_GRPC="+s.handlers.Addr().String())
	cmd.Stderr = &log
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		tb.Fatalf("skeintest: %v", err)
	}
	if err := cmd.Start(); err != nil {
		tb.Fatalf("skeintest: %v; add the folder of the program skein to PATH, or name it in SKEIN_BIN", err)
	}

	s.stop = func() {
		terminate()
		_ = cmd.Wait() // the result is in cmd.ProcessState
	}
	tb.Cleanup(func() {
		s.stop()
		if tb.Failed() {
			tb.Logf("log of skein dev (%s):\n%s", cmd.ProcessState, &log)
		}
	})

	timeout := time.AfterFunc(patience, terminate)
	defer timeout.Stop()

	var addresses struct {
		Socket string `json:"socket"`
		GRPC   string `json:"grpc"`
	}
	if err := json.NewDecoder(stdout).Decode(&addresses); err != nil {
		tb.Fatalf("skeintest: skein dev did not start (%v); see its log below", err)
	}
	s.Socket = addresses.Socket
	s.Router = addresses.GRPC
}

func command(ctx context.Context, args []string) *exec.Cmd {
	program := "skein"
	if folder := os.Getenv("SKEIN_BIN"); folder != "" {
		program = folder + string(filepath.Separator) + program // Join would drop the folder "."
	}

	defaults := []string{
		"dev", "--output=json", "--api-keys=[]",
		"--listen=" + freePort, "--grpc=" + freePort, "--http=", "--presence-grpc=", "--admin=",
	}
	cmd := exec.CommandContext(ctx, program, append(defaults, args...)...) //nolint:gosec // the test chooses both
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = stopTime
	endWithParent(cmd)
	return cmd
}

// Serve runs the gRPC server with the backend's handlers until the test ends. Skein gets its address in the
// environment variable APP_GRPC, so name the handler like this in the configuration file:
//
//	handler: "grpc://${APP_GRPC:-127.0.0.1:50051}"
func (s *Server) Serve(server *grpc.Server) {
	served := make(chan error, 1)
	go func() { served <- server.Serve(s.handlers) }()

	s.tb.Cleanup(func() {
		s.stop() // first, because Skein still calls Leave for the clients of the test
		server.Stop()

		err := <-served
		if err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			s.tb.Errorf("skeintest: serve the handlers: %v", err)
		}
	})
}
