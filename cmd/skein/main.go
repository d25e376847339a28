// Command skein inspects and controls a fleet, publishes and receives messages, generates
// load, and runs a whole fleet in one process.
package main

import (
	"context"
	"fmt"
	"os"

	_ "golang.org/x/crypto/x509roots/fallback" // certificate authorities for systems without them, such as containers

	"github.com/skein-mesh/skein/cmd/skein/cli"
	"github.com/skein-mesh/skein/internal/assembly"
	"github.com/skein-mesh/skein/pkg/lifecycle"
	"github.com/skein-mesh/skein/pkg/rpc"
)

func main() {
	if err := assembly.AdoptComposeOptions(); err != nil {
		fmt.Fprintln(os.Stderr, "skein:", err)
		os.Exit(1)
	}

	rpc.LogFatalOnly(os.Getenv, os.Stderr)
	ctx := lifecycle.UntilSignal(context.Background())
	os.Exit(cli.Main(ctx, cli.Env{
		Args:    os.Args[1:],
		Getenv:  os.Getenv,
		Environ: os.Environ(),
		Stdin:   os.Stdin,
		Stdout:  os.Stdout,
		Stderr:  os.Stderr,
	}))
}
