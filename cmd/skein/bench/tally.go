package bench

import (
	"slices"
	"sort"
)

// tally counts the messages that one subscriber received from the publishers of its
// topic. It classifies each message as in order, out of order, duplicate, foreign or
// missing.
type tally struct {
	streams []stream
}

// stream has the messages of one publisher.
type stream struct {
	next    uint32 // highest received sequence number + 1
	missing []gap  // numbers below next that have not arrived, sorted
}

// gap has the numbers from first to before end. An overloaded fleet rejects long series.
type gap struct{ first, end uint32 }

// result is the classification of one delivery.
type result uint8

const (
	inOrder result = iota
	outOfOrder
	duplicate
	foreign // from a publisher that the topic does not have
)

func newTally(publishers int) tally { return tally{make([]stream, publishers)} }

// take classifies a received message.
func (t *tally) take(publisher, seq uint32) result {
	if int(publisher) >= len(t.streams) {
		return foreign
	}
	s := &t.streams[publisher]
	if seq == s.next {
		s.next++
		return inOrder
	}
	if seq > s.next {
		if seq-s.next > 10_000_000 { // a gap of millions is an invalid number
			return foreign
		}
		s.missing, s.next = append(s.missing, gap{s.next, seq}), seq+1
		return inOrder
	}
	i := sort.Search(len(s.missing), func(i int) bool { return s.missing[i].end > seq })
	if i == len(s.missing) || s.missing[i].first > seq {
		return duplicate
	}
	s.missing = slices.Replace(s.missing, i, i+1, gap{s.missing[i].first, seq}, gap{seq + 1, s.missing[i].end})
	return outOfOrder
}

// lost returns the number of messages that the fleet accepted but that did not arrive.
// sent is the number of sent messages, accepted reports whether the fleet accepted a
// message.
func (t *tally) lost(publisher int, sent uint32, accepted func(seq uint32) bool) int {
	s := &t.streams[publisher]
	n := 0
	for _, g := range append(s.missing, gap{s.next, sent}) {
		for seq := g.first; seq < g.end; seq++ {
			if accepted(seq) {
				n++
			}
		}
	}
	return n
}
