package session

import "sync"

// mailbox runs the functions of one channel one after the other, like the process of a
// Phoenix channel. A function can complete later and in another goroutine; the next one
// starts after that. The zero value is ready. No lock is held while a function runs.
type mailbox struct {
	mu      sync.Mutex // guards the fields below
	waiting []func()
	busy    bool   // a function has started, but is not complete
	running bool   // a goroutine is starting functions
	goodbye func() // function of [mailbox.last], to be called
}

// add runs do after all earlier functions. do must call done once when it is complete,
// possibly from another goroutine.
func (b *mailbox) add(do func()) {
	b.mu.Lock()
	b.waiting = append(b.waiting, do)
	b.mu.Unlock()
	b.run()
}

// done completes the current function.
func (b *mailbox) done() {
	b.mu.Lock()
	b.busy = false
	goodbye := b.goodbye
	b.goodbye = nil
	b.mu.Unlock()
	if goodbye != nil {
		goodbye()
	}
	b.run()
}

// last calls do between two functions: immediately, or when the current one is
// complete. It may be called only once. The caller may hold a lock that the other
// functions need.
func (b *mailbox) last(do func()) {
	b.mu.Lock()
	if b.busy {
		b.goodbye, do = do, nil
	}
	b.mu.Unlock()
	if do != nil {
		do()
	}
}

// run runs the waiting functions, unless one is already running.
func (b *mailbox) run() {
	for do := b.next(false); do != nil; do = b.next(true) {
		do()
	}
}

// next returns the function to run; nil if there is none, or if another goroutine runs
// them. mine is set if the caller is that goroutine.
func (b *mailbox) next(mine bool) func() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.running && !mine {
		return nil
	}
	b.running = !b.busy && len(b.waiting) > 0
	if !b.running {
		return nil
	}
	do := b.waiting[0]
	b.waiting[0] = nil
	b.waiting = b.waiting[1:]
	b.busy = true
	return do
}
