package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/tests/daemontest"
)

func TestProgram(t *testing.T) { daemontest.Test(t, program()) }

func TestCheckReportsADeadHandlerAddressOnce(t *testing.T) {
	for _, address := range []string{"tcp://chat:50051", "grpc://:50051", "grpcs://ada:secret@chat:50051"} {
		file := filepath.Join(t.TempDir(), "skein.yaml")
		config := "handler_calls: 8\n" +
			fmt.Sprintf("namespaces: [{topics: 'room:*', join: handler, push: relay, handler: %q}]", address)
		if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
			t.Fatal(err)
		}
		var warnings strings.Builder
		err := program()(t.Context(), []string{"check", "--config", file}, func(string) string { return "" }, &warnings)
		const advice = "Use grpc://HOST:PORT"
		if strings.Count(fmt.Sprint(err), advice) != 1 || strings.Contains(warnings.String(), advice) {
			t.Errorf("%s: got the error %v and the warnings %q, want the problem only as an error", address, err, &warnings)
		}
	}
}
