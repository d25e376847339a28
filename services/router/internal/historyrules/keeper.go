// Package historyrules keeps a restart from continuing a stored history that was off.
//
// A store outlives the routers, and lacks the messages that were published while a topic had no history. Routers that
// run together report such messages to each other, and a reload ends the affected cursors itself. For all other cases,
// each router records in the store which topics have a history. A router that starts reads that record, and ends the
// cursors of its topics for which any entry has no history.
//
// Terms:
//
//   - The rules say which topics have a history. The record has one entry for each set of rules that routers have used.
//   - A history was off if its topic has run without it. It is safe once no cursor from before that time is valid.
//   - The check is the search of the store that ends these cursors. If a working store fails it, for example because of
//     its ACL, that is a refusal, and each history is made safe at its first read instead (refusal.go).
package historyrules

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/internal/wait"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

const (
	// watchInterval is the time between two looks at the rules of this router and its peers, which need no call.
	watchInterval = 500 * time.Millisecond
	// renewInterval is the time after which an entry is checked again, because a router behind a network partition
	// may have removed it.
	renewInterval = time.Minute
	// readWait is the maximum time for which a read waits until its history is safe.
	readWait = time.Second
	// retryInterval is the maximum time between two attempts to check the histories.
	retryInterval = 5 * time.Second
)

var errUnchecked = errors.New("this router is still looking for histories that were off; try again")

// Store is a history store with a record of rules.
type Store interface {
	history.Store

	Rules(ctx context.Context, site string) (entries []string, err error)
	ChangeRules(ctx context.Context, site, add string, remove []string) error
}

// Router is what a keeper needs from its router.
type Router struct {
	Topics  func() *namespace.Set
	Agreed  func() bool     // reports whether all other routers have the same rules
	Started <-chan struct{} // is closed when it knows these routers
}

// Keeper is a store whose reads wait until the histories that were off have no valid cursors.
type Keeper struct {
	Store

	site string
	log  *slog.Logger

	attempted chan struct{}    // closed when the first attempt to check the histories has ended
	loaded    chan struct{}    // closed when the next two fields are set
	entries   []string         // the record at the start of this router
	earlier   []*namespace.Set // those of its entries that differ from the rules of this router
	checked   chan struct{}    // closed when all histories are safe
	refusal   refusal
}

// New returns a keeper for the routers of a site. Its histories can be read once [Keeper.Keep] runs.
func New(store Store, site string, log *slog.Logger) *Keeper {
	return &Keeper{
		Store: store, site: site, log: log,
		attempted: make(chan struct{}), loaded: make(chan struct{}), checked: make(chan struct{}),
	}
}

// Attempted reports whether the store has the rules of this router and safe histories, or has failed.
func (k *Keeper) Attempted() bool { return isClosed(k.attempted) }

// Read implements [history.Store].
func (k *Keeper) Read(
	ctx context.Context, topic string, limits namespace.History, req *meshv1.ReadHistoryRequest,
) (*meshv1.ReadHistoryResponse, error) {
	if !isClosed(k.checked) {
		if err := k.awaitCheck(ctx, topic, limits); err != nil {
			return nil, err
		}
	}
	return k.Store.Read(ctx, topic, limits, req)
}

func (k *Keeper) awaitCheck(ctx context.Context, topic string, limits namespace.History) error {
	storeIsDown := k.Attempted() && !isClosed(k.loaded) && k.Problem() != ""
	if storeIsDown {
		return errors.New(k.Problem())
	}

	ctx, cancel := context.WithTimeout(ctx, readWait)
	defer cancel()

	// If the store refuses even the record, any history may have been off.
	if !isClosed(k.loaded) && k.refusal.lasts() {
		return k.refusal.end(ctx, k.Store, topic, limits)
	}
	if !wait.For(ctx, k.loaded) {
		return errUnchecked
	}

	switch {
	case !k.wasOff(topic):
	case k.refusal.active():
		return k.refusal.end(ctx, k.Store, topic, limits)
	case !wait.For(ctx, k.checked):
		return errUnchecked
	}
	return nil
}

func (k *Keeper) wasOff(topic string) bool {
	return slices.ContainsFunc(k.earlier, func(rules *namespace.Set) bool { return rules.History(topic) == nil })
}

// wasOn reports whether earlier rules gave a topic a history. It is true without a record, because
// releases before 0.15.0 write none.
func (k *Keeper) wasOn(topic string) bool {
	hadHistory := func(rules *namespace.Set) bool { return rules.History(topic) != nil }
	return len(k.entries) == 0 || slices.ContainsFunc(k.earlier, hadHistory)
}

// Keep checks the histories, and then keeps the record current until ctx ends.
func (k *Keeper) Keep(ctx context.Context, r Router) {
	var running sync.WaitGroup
	defer running.Wait()

	// The check can last for long, and a reload must be recorded meanwhile.
	running.Go(func() { k.check(ctx, r) })
	for _, step := range []<-chan struct{}{k.attempted, k.loaded, r.Started} {
		if !wait.For(ctx, step) {
			return
		}
	}

	running.Go(func() { k.endRemoved(ctx, r) })
	k.maintain(ctx, r)
}

// check ends the cursors of the histories that were off. It tries until that has succeeded, or ctx ends.
func (k *Keeper) check(ctx context.Context, r Router) {
	endAttempt := sync.OnceFunc(func() { close(k.attempted) })
	defer endAttempt()

	backoff := wait.Backoff{First: 100 * time.Millisecond}
	for {
		err := k.endGained(ctx, r.Topics())
		if err == nil {
			break
		}

		backoff.Max = retryInterval
		if k.Problem() != "" { // the store reports its outages itself, and reads wait for their end
			err = nil
			backoff.Max = readWait
		}
		lasts := k.refusal.note(err, time.Now())
		if lasts && ctx.Err() == nil {
			k.log.ErrorContext(ctx, "cannot search for histories that were off, so their clients do not recover; "+
				"fix the error, such as an ACL without +scan", "error", err)
		}

		endAttempt()
		if !wait.Sleep(ctx, backoff.Next()) {
			return
		}
	}

	close(k.checked)
	wasReported := k.refusal.finish()
	if wasReported {
		k.log.InfoContext(ctx, "search for histories that were off has succeeded")
	}
}

// endGained is one attempt of [Keeper.check]. The earlier entries stay until it has succeeded, so that the next router
// repeats the search if this one exits.
func (k *Keeper) endGained(ctx context.Context, own *namespace.Set) error {
	if !isClosed(k.loaded) {
		entries, err := k.Rules(ctx, k.site)
		if err != nil {
			return err
		}
		k.entries, k.earlier = entries, differing(entries, own)
		close(k.loaded)
	}

	// A failed write makes no history unsafe here. maintain repeats it, and logs the error.
	_ = k.write(ctx, own, k.entries, false)
	if len(k.earlier) == 0 || own.HistoryLimits() == nil {
		return nil
	}

	// After a refusal, a search that matches nothing first tests whether all servers allow it. If only one server of a
	// cluster refuses, each attempt would otherwise end the cursors on the others again.
	if k.refusal.active() {
		if err := k.Invalidate(ctx, func(string) bool { return false }); err != nil {
			return err
		}
	}

	gained := func(topic string) bool {
		return own.History(topic) != nil && k.wasOff(topic) && !k.refusal.hasEnded(topic)
	}
	if err := k.Invalidate(ctx, gained); err != nil {
		return err
	}
	_ = k.write(ctx, own, k.entries, true) // as above
	return nil
}

// write adds the entry for some rules, unless the record has it. With prune, it removes the other entries.
func (k *Keeper) write(ctx context.Context, own *namespace.Set, entries []string, prune bool) error {
	entry := encode(own)
	var remove []string
	if prune {
		remove = slices.DeleteFunc(slices.Clone(entries), func(e string) bool { return e == entry })
	}

	if slices.Contains(entries, entry) && len(remove) == 0 {
		return nil
	}
	return k.ChangeRules(ctx, k.site, entry, remove)
}

// situation is what can outdate the record.
type situation struct {
	own        *namespace.Set
	agreed     bool
	checked    bool
	generation uint64 // changes when the store may have lost data
}

// maintain records the rules of this router after each change. A router that starts with other rules removes this
// entry, so it is written again when that router has gone. Once all routers agree, the other entries are obsolete:
// their routers have reloaded, or have reported their messages.
func (k *Keeper) maintain(ctx context.Context, r Router) {
	var recorded situation
	var due time.Time
	backoff := wait.Backoff{First: watchInterval, Max: renewInterval}
	for now := range wait.Ticks(ctx, watchInterval) {
		current := situation{r.Topics(), r.Agreed(), isClosed(k.checked), k.Generation()}
		if current == recorded && now.Before(due) {
			continue
		}

		// While peers differ, an entry that returns would make each router that starts end the same cursors again.
		mustWrite := current.agreed || current.own != recorded.own || backoff.Failures > 0
		recorded, due = current, now.Add(renewInterval)
		if !mustWrite {
			continue
		}

		entries, err := k.Rules(ctx, k.site)
		if err == nil {
			err = k.write(ctx, current.own, entries, current.agreed && current.checked)
		}
		if err == nil {
			backoff.Failures = 0
			continue
		}

		due = now.Add(backoff.Next())
		if k.Problem() == "" && ctx.Err() == nil {
			k.log.WarnContext(ctx, "cannot record which topics have a history, trying again", "error", err)
		}
	}
}

// endRemoved ends the cursors of the topics that have lost their history with the start of this router. The history
// may return by a reload, which does not read the record, and which ends no cursors in a fleet with sites.
func (k *Keeper) endRemoved(ctx context.Context, r Router) {
	unchanged := len(k.entries) > 0 && len(k.earlier) == 0
	if unchanged {
		return
	}

	// Routers that still have the history would issue cursors after the gap.
	for !r.Agreed() {
		if !wait.Sleep(ctx, watchInterval) {
			return
		}
	}

	err := k.Invalidate(ctx, func(topic string) bool { return r.Topics().History(topic) == nil && k.wasOn(topic) })
	if err != nil && ctx.Err() == nil {
		k.log.WarnContext(ctx, "cursors of removed histories stay valid in the store; "+
			"before you add them again, read docs/reload.md#histories", "error", err)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
