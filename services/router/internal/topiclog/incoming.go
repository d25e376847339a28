package topiclog

import (
	"slices"
	"time"

	"github.com/skein-mesh/skein/internal/namespace"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/history"
)

// wantInterval is the time after which the query for one topic is repeated. A router with
// another view ignores it.
const wantInterval = 200 * time.Millisecond

// incoming is the side of the new owner in a [Transfer]. It assembles the logs that arrive, and finds out when no
// further log can come. It has two states:
//
//   - It waits after each view change. A topic may then begin a new log only if every other router has responded,
//     either to the query for all topics or to one for that topic.
//   - It has converged when all routers have responded, or the transfer has stalled. Any topic may then begin a log.
//
// In both cases, routers that are cut off must first have had the time to stop ordering messages.
//
// The lock of each group guards its map in wanted. The other fields change only with exclusive access.
type incoming struct {
	config    *Config
	round     uint64             // numbers the queries, so that a response from an earlier view does not count
	converged bool               // no other router has a log of this router's topics
	progress  time.Time          // when the wait began, or a peer last sent a part or reported progress
	from      map[string]*source // by peer

	// wanted has the queries of this round for single topics. It is empty after convergence.
	wanted [ring.Groups]map[string]*topicQuery
}

// source is what one peer has sent on its current stream.
type source struct {
	responded uint64                  // round of the last query that it has responded to
	parts     map[string]*history.Log // incomplete logs
}

// topicQuery requests the log of one topic ahead of the others, because a publish or a read waits for it.
type topicQuery struct {
	sent       time.Time
	withoutLog []string // routers that have no log of it
}

func (in *incoming) source(id string) *source {
	if in.from[id] == nil {
		in.from[id] = &source{}
	}
	return in.from[id]
}

// begin starts a round of queries after a view change.
func (in *incoming) begin(now time.Time) {
	// A wait in progress keeps its deadline, so that a series of view changes does not prolong it.
	if in.converged || in.stalled(now) {
		in.converged = false
		in.progress = now
	}

	in.round++
	clear(in.wanted[:])
	for id := range in.config.Peers {
		in.sendQuery(id)
	}
}

// stalled reports whether no peer has made progress for so long that the missing logs count as lost.
func (in *incoming) stalled(now time.Time) bool {
	return now.Sub(in.progress) >= in.config.extendWait(WaitTime)
}

func (in *incoming) currentQuery() *meshv1.HistoryQuery {
	return &meshv1.HistoryQuery{Round: in.round, View: in.config.Owners.Ring.Hash()}
}

func (in *incoming) sendQuery(id string) {
	if !in.converged {
		in.config.Peers.Send(id, &meshv1.PeerRequest{HistoryQuery: in.currentQuery()})
	}
}

// unresponsive returns the routers that have not responded. A disconnected router counts for as long
// as gossip lists it, because it may still order messages.
func (in *incoming) unresponsive() (ids []string) {
	for id, state := range in.config.Members.Others() {
		s := in.from[id]
		responded := s != nil && s.responded == in.round
		if state != meshv1.State_STATE_JOINING && !responded {
			ids = append(ids, id)
		}
	}
	return ids
}

// collect ends the wait if no further log can come.
func (in *incoming) collect(now time.Time) {
	mayConverge := !in.converged && in.config.Members.Yielded(now)
	if !mayConverge {
		return
	}

	if len(in.unresponsive()) == 0 || in.stalled(now) {
		in.converged = true
		clear(in.wanted[:])
	}
}

// confirmNoLog reports whether no other router has a log of a topic. It queries those that may.
func (in *incoming) confirmNoLog(topic string) bool {
	if in.converged {
		return true
	}

	wanted := &in.wanted[ring.Group(topic)]
	query := (*wanted)[topic]
	if query == nil {
		query = &topicQuery{}
		set(wanted, topic, query)
	}

	hasNoLog := func(id string) bool { return slices.Contains(query.withoutLog, id) }
	unresponsive := slices.DeleteFunc(in.unresponsive(), hasNoLog)
	if now := in.config.Now(); now.Sub(query.sent) >= wantInterval {
		query.sent = now
		for _, id := range unresponsive {
			in.config.sendNote(id, &meshv1.HistoryNote{
				Topic: topic,
				Note:  &meshv1.HistoryNote_Wanted{Wanted: in.currentQuery()},
			})
		}
	}

	return len(unresponsive) == 0 && in.config.Members.Yielded(in.config.Now())
}

// handle records a peer's responses that it has no logs left, or none of one topic. The latter is the note Absent,
// whose value is the round of the query. Without a topic, that note reports that the peer's transfer goes on.
func (in *incoming) handle(from string, m *meshv1.PeerRequest) {
	if round := m.GetNoHistories(); round != 0 {
		in.source(from).responded = round
	}

	for _, note := range m.GetHistoryNotes() {
		if note.GetTopic() == "" && note.GetAbsent() == in.round {
			in.progress = in.config.Now()
		}

		query := in.wanted[ring.Group(note.GetTopic())][note.GetTopic()]
		if query != nil && note.GetAbsent() == in.round {
			query.withoutLog = append(query.withoutLog, from)
		}
	}
}

// receive adds a part to its log. It returns the log after the last part, and nil before that.
func (in *incoming) receive(from string, part *meshv1.HistoryPart, limits namespace.History) *history.Log {
	s := in.source(from)
	topic := part.GetTopic()
	in.progress = in.config.Now()

	log := history.Receive(s.parts[topic], part, limits, in.progress)
	if !part.GetLast() {
		set(&s.parts, topic, log)
		return nil
	}
	delete(s.parts, topic)
	return log
}
