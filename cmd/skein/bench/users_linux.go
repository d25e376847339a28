package bench

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
)

// presenceTopic returns the name of a topic with a presence list.
func presenceTopic(i int) string { return "presence:bench:" + strconv.Itoa(i) }

// users has the simulated users of a run. It belongs to the loop.
type users struct {
	options PresenceOptions
	prefix  string // of the keys of all users
	lists   []*presenceList
	gone    int // number of confirmed leaves
}

func newUsers(o PresenceOptions) *users {
	return &users{options: o, prefix: strings.ToLower(rand.Text()[:4]) + "-"}
}

// user returns the i-th socket. The first sockets of each topic check its presence
// list.
func (w *users) user(i int) *conn {
	c := &conn{topic: i % w.options.Topics}
	if i < w.options.Sample*w.options.Topics {
		inTopic := (w.options.Users - c.topic + w.options.Topics - 1) / w.options.Topics
		c.list = newPresenceList(w.prefix, inTopic)
		w.lists = append(w.lists, c.list)
	}
	return c
}

// params returns the join parameters of a socket.
func (w *users) params(c *conn) string { return fmt.Sprintf(`{"user_id":"%s%d"}`, w.prefix, c.index) }

// take handles presence events, and all messages for sockets that are leaving.
func (w *users) take(c *conn, payload []byte) (taken bool, err error) {
	if bytes.Contains(payload[:min(len(payload), 100)], []byte(`,"presence_`)) {
		if c.list == nil {
			return true, nil // only its size counts
		}
		m, err := decode(payload)
		otherEvent := m.event != "presence_state" && m.event != "presence_diff"
		if err != nil || otherEvent {
			return true, err
		}
		return true, c.list.take(m.event, m.payload)
	}

	if !c.leaving {
		return false, nil
	}
	m, err := decode(payload)
	if err == nil && m.event == "phx_reply" && m.ref == leaveRef {
		w.gone++
	}
	return true, err
}

// wrongLists returns the number of lists that do not have the given number of users. 0 stands
// for all users of the topic.
func (w *users) wrongLists(users int) int {
	n := 0
	for _, l := range w.lists {
		want := l.want
		if users > 0 {
			want = users
		}
		if len(l.refs) != want {
			n++
		}
	}
	return n
}

// calls returns the number of onJoin and onLeave calls of all lists, and how many of them
// had no reason.
func (w *users) calls() (all, joins, leaves int) {
	for _, l := range w.lists {
		all += l.calls
		joins += l.spuriousJoins
		leaves += l.spuriousLeaves
	}
	return all, joins, leaves
}
