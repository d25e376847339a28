//go:build bench && linux

package bench

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// driver is a program in the folder drivers, which uses a client library from the source of a contender. It reads one
// command from each line, and prints the milliseconds that it has measured. After an error, it exits.
type driver struct {
	t        *testing.T
	program  *exec.Cmd
	commands io.Writer
	results  *bufio.Scanner
	errors   process.Output
}

func driverPath(name string) string {
	return filepath.Join(process.Root(), "tests/bench/drivers", name)
}

func startGoDriver(t *testing.T, c contender, args ...string) *driver {
	t.Helper()
	program := filepath.Join(t.TempDir(), "driver")
	build := exec.Command("go", "-C", c.source, "build", "-o", program, driverPath("goclient/main.go"))
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the driver with the Go client of %s: %v\n%s", c.source, err, output)
	}
	return startDriver(t, exec.Command(program, args...))
}

func startNodeDriver(t *testing.T, c contender, name string, args ...string) *driver {
	t.Helper()
	return startDriver(t, nodeCommand(c, name, args...))
}

func nodeCommand(c contender, name string, args ...string) *exec.Cmd {
	program := exec.Command("node", append([]string{driverPath(name), c.source}, args...)...)
	// The source of a release has no installed packages.
	packages := filepath.Join(process.Root(), "clients/node/node_modules")
	program.Env = append(os.Environ(), "NODE_PATH="+packages)
	return program
}

// startDriver returns when the program has loaded its library.
func startDriver(t *testing.T, program *exec.Cmd) *driver {
	t.Helper()
	commands, err := program.StdinPipe()
	check(t, err)
	results, err := program.StdoutPipe()
	check(t, err)

	d := &driver{t: t, program: program, commands: commands, results: bufio.NewScanner(results)}
	program.Stderr = &d.errors
	program.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, program.Start())
	t.Cleanup(func() {
		program.Process.Kill()
		program.Wait()
	})

	d.nextLine("the start")
	return d
}

// run returns the time of a command, in round trips.
func (d *driver) run(command string) float64 {
	fmt.Fprintln(d.commands, command) // if the program has exited, nextLine says why
	milliseconds, err := strconv.ParseFloat(strings.TrimSpace(d.nextLine(command)), 64)
	check(d.t, err)
	return milliseconds / 1000 / roundTrip.Seconds()
}

func (d *driver) nextLine(step string) string {
	hanging := time.AfterFunc(2*process.Patience, func() { d.program.Process.Kill() })
	defer hanging.Stop()

	if !d.results.Scan() {
		d.t.Fatalf("%s: the driver has ended with %v\n%s", step, d.program.Wait(), d.errors.Tail(30))
	}
	return d.results.Text()
}
