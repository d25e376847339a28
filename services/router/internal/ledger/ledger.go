// Package ledger finds the appends that a router has acknowledged, and that Redis has lost since.
//
// The router numbers its writes. Each one stores its number in Redis, the mark, in the same script as its messages.
// Replicas and snapshots have a prefix of a server's writes, so they have a mark only with its messages. A write is
// refused unless the server has the mark of the write before it. By induction, a server with the mark N has every
// write up to N that the router still relies on, and has lost exactly the later ones. That holds for any server
// and any number of failovers, even if others have since reused the offsets or trimmed the messages.
//
// The ledger remembers the latest write of each topic. When a server shows a lower mark, the topics with later
// writes are lost: their histories must end. Ending a history is a write too, so it is repeated if Redis loses it.
//
// The ledger does no I/O. All methods may be called concurrently.
package ledger

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// Unit names keys that Redis keeps or loses together, and that one script may use: those of a topic, of a hash slot,
// or of the [Server]. Each unit has its own mark.
type Unit struct {
	Slot  int
	Topic string // "" for the whole slot
}

// Server is the unit of all keys, if Redis does not spread them over several primaries.
var Server = Unit{Slot: -1} //nolint:gochecknoglobals // a constant

// Ticket belongs to one call of Redis.
type Ticket struct {
	Unit   Unit
	Expect uint64 // Redis must refuse the call if its mark is lower
	Mark   uint64 // the call stores it; 0 if the call only checks the mark

	acknowledged, rewinds uint64 // of the account, when the call was sent
}

// Loss says that Redis has lost writes of a unit.
type Loss struct {
	Unit   Unit
	Before time.Time // all lost writes were acknowledged before this time
}

// Ledger has the acknowledged writes of one router process.
type Ledger struct {
	capacity int

	mu           sync.Mutex // guards the fields below
	mark         uint64     // the latest one of all units
	latest       Unit       // of the latest acknowledged write
	accounts     map[Unit]*account
	recentTopics int                  // the number of topics in account.recent, summed over all accounts
	lost         map[string]time.Time // topics whose history must end, if it began before that time
	ended        uint64               // the number of lost histories that have ended
}

// account has the writes of one unit.
type account struct {
	acknowledged uint64    // the mark that Redis must have
	at           time.Time // of the latest acknowledgement
	sent         uint64    // the mark of the latest write
	running      int       // writes without a result
	rewinds      uint64    // how often acknowledged was lowered

	recent, older map[string]uint64 // the mark of each topic's latest write, in two generations
	forgotten     uint64            // no write that was dropped from older has a higher mark
	unknownLoss   time.Time         // [Loss.Before] of a loss that includes such writes, or zero
}

// New returns a ledger that remembers at least the latest capacity/2 topics, and at most capacity.
func New(capacity int) *Ledger {
	return &Ledger{capacity: capacity, accounts: map[Unit]*account{}, lost: map[string]time.Time{}}
}

// Check returns the ticket of a call that acknowledges nothing.
func (l *Ledger) Check(u Unit) Ticket {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.accounts[u]
	if a == nil {
		return Ticket{Unit: u}
	}
	return Ticket{Unit: u, Expect: a.acknowledged, acknowledged: a.acknowledged, rewinds: a.rewinds}
}

// Latest returns the unit of the latest acknowledged write.
func (l *Ledger) Latest() Unit {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.latest
}

// Write returns the ticket of a write. The caller must send writes in the order of their tickets, and call
// [Ledger.Finish] for each one, after any calls of [Ledger.Acknowledge].
func (l *Ledger) Write(u Unit) Ticket {
	l.mu.Lock()
	defer l.mu.Unlock()

	a := l.accounts[u]
	if a == nil {
		a = &account{}
		l.accounts[u] = a
	}

	l.mark++
	t := Ticket{Unit: u, Expect: a.acknowledged, Mark: l.mark, acknowledged: a.acknowledged, rewinds: a.rewinds}
	// A running write may yet be acknowledged by another server. A higher mark here would hide that it is missing.
	if a.running > 0 {
		t.Expect = a.sent
	}

	a.sent = t.Mark
	a.running++
	return t
}

// Finish reports that a write has its result, even if that is a timeout.
func (l *Ledger) Finish(t Ticket) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.accounts[t.Unit]
	a.running--
	if t.Unit.Topic != "" && a.running == 0 && a.at.IsZero() { // failed writes must not fill the ledger
		delete(l.accounts, t.Unit)
	}
}

// Acknowledge records that a write to a topic has succeeded. If the write has ended a lost history, endedBefore is the
// time that [Ledger.IsLost] returned for it, and otherwise zero. The writes of one topic must not overlap.
func (l *Ledger) Acknowledge(t Ticket, topic string, endedBefore, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if !endedBefore.IsZero() {
		l.ended++
		if !l.lost[topic].After(endedBefore) { // otherwise the write may have spared a history that has a later loss
			delete(l.lost, topic)
		}
	}

	a := l.accounts[t.Unit]
	a.acknowledged = max(a.acknowledged, t.Mark)
	a.at = now
	l.latest = t.Unit

	if a.recent == nil {
		a.recent = map[string]uint64{}
	}
	before := len(a.recent)
	a.recent[topic] = t.Mark
	l.recentTopics += len(a.recent) - before
	if l.recentTopics >= l.capacity/2 {
		l.forgetOlder()
	}
}

// forgetOlder makes room. It keeps the highest mark that it drops, so that a loss of these writes is still noticed.
// That is impossible for the unit of one topic, because the number of these has no limit.
func (l *Ledger) forgetOlder() {
	for u, a := range l.accounts {
		if u.Topic != "" && a.recent == nil {
			if a.running == 0 {
				delete(l.accounts, u)
			}
			continue
		}

		for topic, mark := range a.older {
			if _, rewritten := a.recent[topic]; !rewritten {
				a.forgotten = max(a.forgotten, mark)
			}
		}
		a.older = a.recent
		a.recent = nil
	}
	l.recentTopics = 0
}

// Refused reports that Redis has refused a call because it has the mark found. It returns whether that shows a loss.
// Either way, the call can be sent again with a new ticket.
func (l *Ledger) Refused(t Ticket, found uint64) (loss bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	a := l.accounts[t.Unit]
	// Only writes that were acknowledged before the call must have been there. After a rewind, found may be
	// outdated, and the next call asks again.
	if found >= t.acknowledged || a == nil || a.rewinds != t.rewinds {
		return false
	}

	for _, topics := range []map[string]uint64{a.recent, a.older} {
		for topic, mark := range topics {
			if mark > found {
				l.lose(topic, a.at)
			}
		}
	}
	if a.forgotten > found {
		a.unknownLoss = a.at
	}

	// The router no longer relies on the lost writes, so the server may continue from its mark.
	a.acknowledged = found
	a.rewinds++
	return true
}

func (l *Ledger) lose(topic string, before time.Time) {
	if known, listed := l.lost[topic]; !listed || before.After(known) {
		l.lost[topic] = before
	}
}

// IsLost reports whether the history of a topic must end, unless it has begun after the returned time.
func (l *Ledger) IsLost(topic string) (before time.Time, lost bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before, lost = l.lost[topic]
	return before, lost
}

// Lost returns all such topics.
func (l *Ledger) Lost() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.lost))
}

// Ended returns the number of lost histories that have ended.
func (l *Ledger) Ended() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended
}

// Units returns the units that have had a write.
func (l *Ledger) Units() []Unit {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.accounts))
}

// UnknownLosses returns the losses whose topics the ledger has forgotten. The caller must pass each topic that
// Redis has in such a unit to [Ledger.Suspect], and then call [Ledger.Resolve].
func (l *Ledger) UnknownLosses() (losses []Loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for u, a := range l.accounts {
		if !a.unknownLoss.IsZero() {
			losses = append(losses, Loss{u, a.unknownLoss})
		}
	}
	return losses
}

// Suspect treats a topic as lost, because it may be part of a loss.
func (l *Ledger) Suspect(topic string, loss Loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lose(topic, loss.Before)
}

// Resolve reports that all topics of a loss were suspected. A later loss of the same unit remains.
func (l *Ledger) Resolve(loss Loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.accounts[loss.Unit]; a.unknownLoss.Equal(loss.Before) {
		a.unknownLoss = time.Time{}
	}
}
