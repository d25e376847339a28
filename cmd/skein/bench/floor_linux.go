package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// FloorCommand returns the arguments with which a program must call [Floor]. The program
// starts itself with these arguments as a child process.
func FloorCommand() []string { return []string{"bench", "floor-server"} }

// floorChild is a floor server in a child process.
type floorChild struct {
	command *exec.Cmd
	input   io.Closer // the server runs until this is closed
	common  Common    // options for a run against the server
}

// startFloor starts this program again as a floor server.
func startFloor(ctx context.Context, common Common) (*floorChild, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("start: %w", err)
	}

	command := exec.CommandContext(ctx, program, FloorCommand()...) //nolint:gosec // this program itself
	command.Stderr = os.Stderr
	input, err1 := command.StdinPipe()
	output, err2 := command.StdoutPipe()
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("start: %w", err)
	}
	if err := command.Start(); err != nil {
		return nil, fmt.Errorf("start: %w", err)
	}

	f := &floorChild{command, input, common}
	line, err := bufio.NewReader(output).ReadString('\n')
	address, ok := strings.CutPrefix(strings.TrimSpace(line), floorGreeting)
	if !ok {
		return nil, errors.Join(fmt.Errorf("unexpected output %.200q", line), err, f.stop())
	}

	f.common.Edge = []string{address}
	f.common.Pids = []string{"floor=" + strconv.Itoa(command.Process.Pid)}
	return f, nil
}

func (f *floorChild) stop() error { return errors.Join(f.input.Close(), f.command.Wait()) }

// floorGreeting is the text before the address in the output of a floor server.
const floorGreeting = "floor listens on "
