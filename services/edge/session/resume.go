package session

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/hub"
)

// A client resumes if the parameters of its join contain _skein with a cursor. This file
// decides where its channel begins. replay.go sends the missed broadcasts, and position.go
// keeps the client's cursor current.

// resumption is what a join needs from the history.
type resumption struct {
	form   cursorForm
	since  channel.Position // after which broadcasts are missing; zero: from now on
	latest int              // number of the latest broadcasts to send, unless the client continues at since
	from   uint64           // without since: only broadcasts that were published at this time or later, in microseconds
	marked bool             // without since: the frames say that they are replayed, for Supabase clients

	// Only with [cursorVerified].
	connection string   // id of the client's connection
	earlier    []string // ids of its earlier connections; broadcasts that excluded these are not replayed

	// Set when the history was read.
	page      *hub.Page
	frames    []wsframe.Frame  // of the last broadcasts of page
	start     channel.Position // before the first broadcast that the client receives
	recovered bool
}

// unknown is a position that no history has.
var unknown = channel.Position{Offset: 1} //nolint:gochecknoglobals // Go has no constants of structs

// maxEarlier is the maximum size of the list of earlier connections, in bytes of JSON.
const maxEarlier = 1024

// newResumption reads the parameters of a join. latest is the number of broadcasts that
// every join receives.
func newResumption(params []byte, latest int) resumption {
	r := resumption{latest: latest}
	switch request := phx.Members(params, "_skein")[0]; {
	case bytes.HasPrefix(request, []byte(`"`)):
		r.form, r.since = cursorInEvent, parseCursor(request, `""`)
	case isObject(request):
		values := phx.Members(request, "since", "connections")
		r.form, r.since = cursorInRef, parseCursor(values[0], phx.Null)
		if list := values[1]; len(list) > 0 && len(list) <= maxEarlier && json.Unmarshal(list, &r.earlier) == nil {
			r.form = cursorVerified
		}
	}
	return r
}

// parseCursor returns the position in a JSON value. none is the value for "from now on".
func parseCursor(value []byte, none phx.Term) channel.Position {
	at, ok := channel.ParsePosition(textOf(value))
	if !ok && len(value) > 0 && phx.Term(value) != none {
		return unknown
	}
	return at
}

func (r *resumption) resumes() bool { return r.form != noCursor }

// Limits of the option broadcast.replay of Supabase's realtime-js.
const (
	defaultSupabaseReplay = 25
	maxSupabaseReplay     = 100
)

// newSupabaseResumption reads {"since": milliseconds, "limit": number} in the option
// broadcast.replay of a join.
func newSupabaseResumption(params []byte, latest int) resumption {
	r := resumption{latest: latest, marked: true}
	values := find(phx.Members(params, "config")[0], "broadcast.replay.since", "broadcast.replay.limit")
	since, err := strconv.ParseUint(string(values[0]), 10, 63)
	if err != nil {
		return r
	}
	r.from, r.latest = since*1000, defaultSupabaseReplay
	if limit, err := strconv.Atoi(string(values[1])); err == nil {
		r.latest = min(max(limit, 1), maxSupabaseReplay)
	}
	return r
}

// needed reports whether the join has to read the history.
func (r *resumption) needed() bool { return r.resumes() || r.latest > 0 }

// read starts to read the history.
func (r *resumption) read(h hub.Histories, topic string, done func(*hub.Page, error)) {
	if r.since == (channel.Position{}) && r.latest > 0 {
		h.ReadLatest(topic, r.latest, done)
		return
	}
	h.Read(topic, r.since, func(p *hub.Page, err error) {
		if err == nil && r.latest > 0 && !p.Recovers(r.since) {
			h.ReadLatest(topic, r.latest, done)
		} else {
			done(p, err)
		}
	})
}

// take selects the frames of the page for this client.
func (r *resumption) take(p *hub.Page, f hub.Format) {
	r.page, r.recovered, r.start = p, p.Recovers(r.since), r.since
	n := len(p.Broadcasts) // the replay skips those up to start
	if !r.recovered || r.since == (channel.Position{}) {
		n, r.start = min(r.latest, n), p.Last
		if n > 0 {
			r.start.Offset = p.Broadcasts[len(p.Broadcasts)-n].Position.Offset - 1
		}
	}
	switch {
	case r.start == p.Last:
	case r.marked:
		r.frames = r.replayed(p.Broadcasts[len(p.Broadcasts)-n:], f.Version)
	default:
		r.frames = p.Frames(n, f)
	}
}

// replayed returns the frames for a Supabase client. Those that it does not receive are zero.
func (r *resumption) replayed(broadcasts []channel.Broadcast, v phx.Version) []wsframe.Frame {
	frames := make([]wsframe.Frame, len(broadcasts))
	for i, b := range broadcasts {
		if f, err := v.Replayed(b); err == nil && b.Published >= r.from {
			frames[i] = f
		}
	}
	return frames
}

// reply adds the position before the first frame to the response to the join.
func (r *resumption) reply(response Payload) (Payload, error) {
	if !r.resumes() {
		return response, nil
	}
	if response.Data == nil {
		response.Data = []byte("{}")
	}
	end := bytes.LastIndexByte(response.Data, '}')
	if response.Binary || end < 0 || !isObject(response.Data) {
		return response, errNoObject
	}
	data := bytes.Clone(response.Data[:end])
	for range phx.Each(response.Data) {
		data = append(data, ',')
		break
	}
	data = append(data, `"_skein":{"cursor":"`+r.start.String()+`","recovered":`+strconv.FormatBool(r.recovered)...)
	if r.form == cursorVerified {
		data = append(data, `,"connection":`+phx.Text(r.connection)...)
	}
	return Payload{Data: append(data, "}}"...)}, nil
}

var errNoObject = errors.New("the reply to a join with _skein must be a JSON object")
