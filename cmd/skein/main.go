// Command skein inspects and controls a fleet, publishes and receives messages, generates
// load, and runs a whole fleet in one process.
package main

import (
	"context"
	"os"

	"github.com/skein-mesh/skein/cmd/skein/cli"
	"github.com/skein-mesh/skein/internal/rpc"
	"github.com/skein-mesh/skein/pkg/lifecycle"
)

func main() {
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
