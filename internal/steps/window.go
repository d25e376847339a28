package steps

import "time"

const minutes = 10

// window counts the events of the last ten minutes.
type window struct {
	byMinute [minutes]uint64 // by minute since 1970, modulo the size
	latest   time.Time
}

func (w *window) add(now time.Time, n uint64) {
	// The slots of the minutes since the latest event still have counts from an earlier round.
	last, current := w.latest.Unix()/60, now.Unix()/60
	for m := max(last+1, current-minutes+1, 0); m <= current; m++ {
		w.byMinute[m%minutes] = 0
	}

	w.byMinute[current%minutes] += n
	w.latest = now
}

func (w *window) sum(now time.Time) (n uint64) {
	for m := max(now.Unix()/60-minutes+1, 0); m <= w.latest.Unix()/60; m++ {
		n += w.byMinute[m%minutes]
	}
	return n
}
