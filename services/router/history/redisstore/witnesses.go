package redisstore

import (
	"slices"
	"sync"

	"github.com/skein-mesh/skein/services/router/internal/ledger"
)

// witnesses has the Redis processes that have stored or confirmed a mark since all marks were last verified.
//
// The health check reaches one process behind each address, and notices when that is replaced. Marks can be on others:
// on the hidden shards of a provider, or on an old primary to which the client has switched between two checks. The
// verifier visits these in turn, so their number does not change the load of an idle router.
type witnesses struct {
	mu      sync.Mutex // guards the fields below
	all     []witness  // each process once, in the order of the next visits
	checked []string   // the processes that the health check reaches
}

// witness is a Redis process, with a unit through which the verifier can reach it again.
type witness struct {
	process string
	unit    ledger.Unit // the unit whose mark the process has seen last
}

func (w *witnesses) add(process string, u ledger.Unit) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.all, func(other witness) bool { return other.process == process })
	if i >= 0 {
		w.all[i].unit = u
	} else {
		w.all = append(w.all, witness{process, u})
	}
}

// clear forgets all witnesses. The caller must then verify all marks.
func (w *witnesses) clear() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = nil
}

func (w *witnesses) setChecked(processes []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checked = processes
}

// next returns the witness whose turn it is, among those that the health check does not reach, and moves it to the end
// of the line.
func (w *witnesses) next() (next witness, found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	i := slices.IndexFunc(w.all, func(other witness) bool { return !slices.Contains(w.checked, other.process) })
	if i < 0 {
		return witness{}, false
	}

	next = w.all[i]
	w.all = append(slices.Delete(w.all, i, i+1), next)
	return next, true
}
