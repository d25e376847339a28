package process_test

import (
	"context"
	"net"
	"os/exec"
	"sync"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

func TestAddressesAreFreeWhileProcessesStart(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer cancel()
	for range 2 {
		starting.Go(func() {
			for ctx.Err() == nil {
				_ = exec.CommandContext(ctx, "true").Run() // only the start matters
			}
		})
	}
	for range 2000 {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", process.Addresses(t, 1)[0])
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
	}
}
