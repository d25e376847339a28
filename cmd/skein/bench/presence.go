package bench

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// metas is the value of one key in a presence message.
type metas struct {
	Metas []struct {
		Ref string `json:"phx_ref"`
	} `json:"metas"`
}

func (m metas) refs() []string {
	var refs []string
	for _, meta := range m.Metas {
		refs = append(refs, meta.Ref)
	}
	return refs
}

// presenceDiff is the payload of presence_diff.
type presenceDiff struct {
	Joins  map[string]metas `json:"joins"`
	Leaves map[string]metas `json:"leaves"`
}

// presenceList is the presence list of a topic as the class Presence of phoenix.js computes it.
// It counts calls of onJoin and onLeave without a reason: each user joins once, and
// leaves only at the end of the run. As in Phoenix, a client that joins together with
// other users may receive a presence_state with a user, and then a presence_diff with the
// same meta. This is not counted.
type presenceList struct {
	prefix  string // of the keys of this run; other keys are ignored
	want    int    // number of users in the topic
	refs    map[string][]string
	synced  bool // a presence_state has arrived
	pending []presenceDiff
	met     map[string]struct{} // keys that have been in the list
	leaving bool                // the users of this run are leaving

	calls          int // number of calls of onJoin and onLeave
	spuriousJoins  int
	spuriousLeaves int
}

func newPresenceList(prefix string, want int) *presenceList {
	return &presenceList{prefix: prefix, want: want, refs: map[string][]string{}, met: map[string]struct{}{}}
}

// take handles one event.
func (r *presenceList) take(event string, payload []byte) error {
	if event == "presence_state" {
		var state map[string]metas
		if err := json.Unmarshal(payload, &state); err != nil {
			return fmt.Errorf("presence_state: %w", err)
		}
		r.state(state)
		return nil
	}

	var d presenceDiff
	if err := json.Unmarshal(payload, &d); err != nil {
		return fmt.Errorf("presence_diff: %w", err)
	}
	if !r.synced {
		r.pending = append(r.pending, d)
		return nil
	}

	for key, m := range d.Joins {
		r.join(key, m.refs())
	}
	for key, m := range d.Leaves {
		r.leave(key, m.refs())
	}
	return nil
}

// state replaces the list with a presence_state, and then applies the diffs that arrived
// before it.
func (r *presenceList) state(state map[string]metas) {
	for key, m := range state {
		if joined := without(m.refs(), r.refs[key]); len(joined) > 0 {
			r.join(key, joined)
		}
	}
	for key, old := range r.refs {
		if left := without(old, state[key].refs()); len(left) > 0 {
			r.leave(key, left)
		}
	}

	r.synced = true
	for _, d := range r.pending {
		for key, m := range d.Joins {
			r.join(key, m.refs())
		}
		for key, m := range d.Leaves {
			r.leave(key, m.refs())
		}
	}
	r.pending = nil
}

// join handles a call of onJoin.
func (r *presenceList) join(key string, refs []string) {
	if !strings.HasPrefix(key, r.prefix) {
		return
	}

	r.calls++
	if _, before := r.met[key]; before && len(without(refs, r.refs[key])) > 0 {
		r.spuriousJoins++
	}
	r.met[key] = struct{}{}
	r.refs[key] = append(without(r.refs[key], refs), refs...)
}

// leave handles a call of onLeave. phoenix.js only calls it for keys in the list.
func (r *presenceList) leave(key string, refs []string) {
	old, there := r.refs[key]
	if !there {
		return
	}

	r.calls++
	if !r.leaving {
		r.spuriousLeaves++
	}

	r.refs[key] = without(old, refs)
	if len(r.refs[key]) == 0 {
		delete(r.refs, key)
	}
}

// without returns the refs of a that b does not have.
func without(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(ref string) bool { return slices.Contains(b, ref) })
}
