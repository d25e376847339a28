package bench

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/shirou/gopsutil/v4/process"
)

// measured is a process whose costs are measured.
type measured struct {
	name   string // empty for the name that the kernel reports
	pid    int
	before usage // at the start of the measurement
}

// parsePids parses "PID" or "NAME=PID". Without a name, the name is empty.
func parsePids(values []string) ([]measured, error) {
	var list []measured
	var errs []error
	for _, v := range values {
		name, number, named := strings.Cut(v, "=")
		if !named {
			name, number = "", v
		}

		pid, err := strconv.Atoi(number)
		if err != nil || pid <= 0 {
			errs = append(errs, fmt.Errorf("%q is not PID or NAME=PID", v))
			continue
		}
		list = append(list, measured{name: name, pid: pid})
	}
	return list, errors.Join(errs...)
}

// usage has the resources of a process.
type usage struct {
	name string
	cpu  float64 // seconds so far
	rss  uint64  // current bytes
}

func readUsage(pid int) (usage, error) {
	p, err := process.NewProcess(int32(pid))
	if err != nil {
		return usage{}, fmt.Errorf("measure process %d: %w", pid, err)
	}

	name, err1 := p.Name()
	times, err2 := p.Times()
	memory, err3 := p.MemoryInfo()
	if err := errors.Join(err1, err2, err3); err != nil {
		return usage{}, fmt.Errorf("measure process %d: %w", pid, err)
	}
	return usage{name, times.User + times.System, memory.RSS}, nil
}

// watch measures several processes between two times.
type watch []measured

// startWatch starts the measurement. All processes must exist.
func startWatch(processes []measured) (watch, error) {
	for i, p := range processes {
		before, err := readUsage(p.pid)
		if err != nil {
			return nil, err
		}
		processes[i] = measured{cmp.Or(p.name, before.name), p.pid, before}
	}
	return processes, nil
}

// stop ends the measurement. operations is the number of operations during the
// measurement, sockets the number of new sockets. A process may have ended. It is then
// marked, so that a run that kills a process still returns the remaining results.
func (w watch) stop(operations, sockets int) []Process {
	list := []Process{}
	for _, p := range w {
		after, err := readUsage(p.pid)
		if err != nil {
			list = append(list, Process{Name: p.name, PID: p.pid, Ended: true})
			continue
		}
		list = append(list, p.account(after, operations, sockets))
	}
	return list
}

// account computes the costs per operation and per socket.
func (p measured) account(after usage, operations, sockets int) Process {
	line := Process{Name: p.name, PID: p.pid, RSSBytes: after.rss, CPUSeconds: after.cpu - p.before.cpu}
	line.CPUMicrosPerOperation = over(line.CPUSeconds*1e6, float64(operations))
	line.BytesPerSocket = over(float64(after.rss)-float64(p.before.rss), float64(sockets))
	return line
}
