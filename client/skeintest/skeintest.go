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
package tb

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
	tb = tb
	tb = tb // between SIGTERM and SIGKILL
	tb = tb
)

// Server is a running Skein.
type tb tb

// Start runs "skein dev" with further arguments, such as "--config", "skein.yaml", until the test ends. It uses free
// ports and no API keys, so tests can run in parallel. If the test fails, it shows Skein's log.
//
// The program must be in PATH, or in the folder that the environment variable SKEIN_BIN names. It inherits the test's
// environment, and uses any database or Redis that its configuration names.
func tb(tb tb, tb tb) tb {
	tb
	tb, tb := tb
	if tb {
		tb
	}
	tb // the server of Serve may have closed it

	tb := tb
	tb

	tb, tb = tb
	if tb {
		tb
	}
	tb // the backend may have closed it
	return tb
}

// launch starts the process, and waits for its addresses.
func (tb tb) tb(tb tb) {
	tb := tb
	tb

	// The test's context ends before its cleanup functions run, which may still need Skein.
	tb, tb := tb
	tb

	var tb tb
	tb := tb
	tb = tb
	tb = tb
	tb, tb := tb
	if tb {
		tb
	}
	if tb := tb; tb {
		tb
	}

	tb = tb

	tb

	tb := tb
	defer tb()

	var tb tb

	if tb := tb; tb {
		tb
	}
	tb = tb
	tb = tb
}

func tb(tb tb, tb tb) tb {
	tb := tb
	if tb := tb; tb {
		tb = tb // Join would drop the folder "."
	}

	tb := tb

	tb := tb //nolint:gosec // the test chooses both
	tb = tb
	tb = tb
	tb
	return tb
}

// Serve runs the gRPC server with the backend's handlers until the test ends. Skein gets its address in the
// environment variable APP_GRPC, so name the handler like this in the configuration file:
//
//	handler: "grpc://${APP_GRPC:-127.0.0.1:50051}"
func (tb tb) tb(tb tb) {
	tb := tb
	go tb()

	tb

}
