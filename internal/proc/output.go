package proc

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

const (
	maxBytes  = 512 << 10             // of the lines that wait
	lastBytes = 8 << 10               // of the lines that a slow reader receives at the exit
	flushTime = time.Second           // [Output.Flush] waits this long for all lines, and again for the last ones
	retryTime = 10 * time.Millisecond // between two writes to a full descriptor that does not block
)

// Output separates a process from the reader of its stdout or stderr. The reader can stall or end,
// and its disk can fill up. The process then loses lines, but it neither waits nor exits.
//
// It passes lines to a writer without waiting for it. If too many lines wait, it drops the
// oldest, because the newest explain why a process has ended. All methods may be called
// concurrently.
type Output struct {
	// Static after construction.
	to io.Writer

	// Owned by drain.
	torn bool // the last line was written in part

	mu        sync.Mutex // guards the fields below
	lines     [][]byte
	bytes     int
	drained   chan struct{} // closed when drain returns; nil while it does not run
	status    OutputStatus
	reported  uint64 // dropped lines that recovered has received
	recovered func(dropped uint64)
}

// OutputStatus describes the lines that did not reach the reader.
type OutputStatus struct {
	Full    uint64    // lines that were dropped because too many waited
	Failed  uint64    // lines whose write failed
	Dropped time.Time // when the last line was dropped
	Err     error     // why this write failed; nil if too many lines waited
	Writing time.Time // when the current write began; zero if there is none
}

// NewOutput returns an Output for a writer.
func NewOutput(to io.Writer) *Output { return &Output{to: to} }

// Destination returns where a service with these arguments writes: to standard output if they
// request its help or version, and otherwise to standard error.
func Destination(args []string) *os.File {
	for _, arg := range args {
		if arg == "-h" || arg == "--help" || arg == "--help-all" || arg == "--version" {
			return os.Stdout
		}
	}
	return os.Stderr
}

// OpenOutput returns an Output for stdout or stderr. From now on, the process survives if their reader ends.
func OpenOutput(to io.Writer) *Output {
	// Child processes would inherit the effect of signal.Ignore.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return NewOutput(to)
}

// OnRecovery sets a function that is called when the reader has caught up after lines were
// dropped. It may write to p.
func (p *Output) OnRecovery(recovered func(dropped uint64)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.recovered = recovered
}

// Status returns the current status.
func (p *Output) Status() OutputStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status
}

// Write queues a copy of line. It never fails.
func (p *Output) Write(line []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.lines = append(p.lines, bytes.Clone(line))
	p.bytes += len(line)
	p.trim(maxBytes)

	if p.drained == nil {
		p.drained = make(chan struct{})
		go p.drain()
	}
	return len(line), nil
}

// Flush waits until the lines are written, but at most two seconds. Call it before the exit.
func (p *Output) Flush() {
	for _, keep := range []int{maxBytes, lastBytes} {
		p.mu.Lock()
		p.trim(keep)
		drained := p.drained
		p.mu.Unlock()

		if drained == nil {
			return
		}
		select {
		case <-drained:
		case <-time.After(flushTime):
		}
	}
}

// trim drops the oldest lines above a limit, but never the newest one. The caller holds mu.
func (p *Output) trim(limit int) {
	for p.bytes > limit && len(p.lines) > 1 {
		p.pop()
		p.status.Full++
		p.status.Dropped, p.status.Err = time.Now(), nil
	}
}

// pop removes the oldest line. The caller holds mu.
func (p *Output) pop() []byte {
	line := p.lines[0]
	p.lines[0] = nil
	p.lines = p.lines[1:]
	p.bytes -= len(line)
	return line
}

// drain writes until no line waits. Each line has its own write, so that the lines of processes
// that share a pipe do not mix.
func (p *Output) drain() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.lines) > 0 {
		line := p.pop()
		p.status.Writing = time.Now()

		p.mu.Unlock()
		err := p.write(line)
		p.mu.Lock()

		p.status.Writing = time.Time{}
		if err != nil {
			p.status.Failed++
			p.status.Dropped, p.status.Err = time.Now(), err
		} else if len(p.lines) == 0 {
			p.report()
		}
	}

	close(p.drained)
	p.lines, p.drained = nil, nil
}

// report calls recovered if lines were dropped. The caller holds mu, which is free during the call.
func (p *Output) report() {
	dropped := p.status.Full + p.status.Failed - p.reported
	recovered := p.recovered
	if dropped == 0 || recovered == nil {
		return
	}

	p.reported += dropped
	p.mu.Unlock()
	defer p.mu.Lock()
	recovered(dropped)
}

func (p *Output) write(line []byte) error {
	if p.torn {
		line = append([]byte{'\n'}, line...)
	}

	for {
		n, err := p.to.Write(line)
		if n > 0 {
			p.torn = err != nil && line[n-1] != '\n'
			line = line[n:]
		}
		if !errors.Is(err, syscall.EAGAIN) { // another process can make a shared descriptor non-blocking
			return err
		}
		<-time.After(retryTime)
	}
}
