package verify

import (
	"fmt"
	"strings"
	"time"
)

// Result of a run.
type Result struct {
	OK           bool           `json:"ok"`
	Summary      string         `json:"summary"`
	Seconds      float64        `json:"seconds"` // of publishing
	Published    int            `json:"published"`
	Acknowledged int            `json:"acknowledged"`
	Errors       map[string]int `json:"errors"` // numbers of failed publishes by reason
	Lost         int            `json:"lost"`
	Duplicated   int            `json:"duplicated"`
	Reordered    int            `json:"reordered"`
	Missed       int            `json:"missed_while_reconnecting"`
	Reconnects   int            `json:"reconnects"`
	Resume       bool           `json:"resume,omitempty"`
	Gaps         int            `json:"gaps,omitempty"`
	Reloads      int            `json:"reloads,omitempty"`
	CatchUp      float64        `json:"catch_up_seconds,omitempty"` // the longest of all subscribers
	Subscribers  []Subscriber   `json:"subscribers"`
}

// Subscriber is the result of one client.
type Subscriber struct {
	Client     int            `json:"client" col:"client"` // from 1
	Edge       string         `json:"edge" col:"edge"`
	Connected  bool           `json:"connected"` // and joined to all topics, at the end of the run
	Received   int            `json:"received" col:"received"`
	Lost       int            `json:"lost" col:"lost"`             // acknowledged while the channel was joined, and never received
	Duplicated int            `json:"duplicated" col:"duplicated"` // received again on the same channel
	Reordered  int            `json:"reordered" col:"reordered"`   // received after a later message of the same publisher and topic
	Missed     int            `json:"missed_while_reconnecting" col:"missed while reconnecting"`
	Reconnects int            `json:"reconnects" col:"reconnects"`
	Closed     map[string]int `json:"closed,omitempty"` // numbers of closed sockets and channels by reason

	// Only with [Options].Resume.
	Gaps           int            `json:"gaps,omitempty" col:"gaps,optional"`       // messages whose position does not follow the one before
	Reloads        int            `json:"reloads,omitempty" col:"reloads,optional"` // joins with recovered: false
	ReloadedTopics map[string]int `json:"reloaded_topics,omitempty"`                // the same by topic
	CatchUp        float64        `json:"catch_up_seconds,omitempty"`               // longest time from a lost connection until it had received everything

	Losses []Loss `json:"losses,omitempty"`
}

// Loss is a range of messages from one publisher to one topic that did not arrive.
type Loss struct {
	Topic     string    `json:"topic"`
	Publisher string    `json:"publisher"`
	First     uint64    `json:"first"`
	Last      uint64    `json:"last"`
	Noticed   time.Time `json:"noticed,omitzero"` // when a later message arrived
}

// maxLosses is the maximum number of listed losses per subscriber.
const maxLosses = 20

// conclude adds up the results of the subscribers and summarizes them.
func (r *Result) conclude() {
	away, unserved := 0, 0
	for _, s := range r.Subscribers {
		r.Lost += s.Lost
		r.Duplicated += s.Duplicated
		r.Reordered += s.Reordered
		r.Missed += s.Missed
		r.Reconnects += s.Reconnects
		r.Reloads += s.Reloads
		r.Gaps += s.Gaps
		r.CatchUp = max(r.CatchUp, s.CatchUp)
		if !s.Connected {
			away++
		}
		if s.Received == 0 && r.Acknowledged > 0 { // for example, because its channels end at each message
			unserved++
		}
	}

	var problems []string
	for _, p := range []struct {
		count int
		what  string
	}{
		{r.Lost, "acknowledged messages were lost"},
		{r.Duplicated, "messages arrived twice"},
		{r.Reordered, "messages arrived in another order than they were sent"},
		{r.Gaps, "messages have a position that does not follow the one before"},
		{away, "clients have not reconnected"},
		{unserved, "clients have received no message"},
	} {
		if p.count > 0 {
			problems = append(problems, fmt.Sprintf("%d %s", p.count, p.what))
		}
	}
	if r.Acknowledged == 0 {
		problems = append(problems, "no message was acknowledged")
	}

	r.OK = len(problems) == 0
	r.Summary = "every connected subscriber received every acknowledged message once and in order"
	if r.Resume {
		r.Summary = "every client received every acknowledged message once and in order"
		if r.Reloads > 0 {
			r.Summary += ", or learned that it has to reload"
		}
	}
	if !r.OK {
		r.Summary = strings.Join(problems, ", ")
	}
}
