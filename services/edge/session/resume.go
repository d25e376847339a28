package session

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
	"github.com/skein-mesh/skein/services/edge/hub"
)

// This file is about topics with a history. A client resumes if the parameters of its join
// contain {"_skein": {"since": cursor}}. It then receives the position of each broadcast,
// and after a reconnect the broadcasts that it missed.

const (
	// cursorInterval is the maximum time after which a client learns the position of a
	// broadcast that has no ref, or that it did not receive.
	cursorInterval = 100 * time.Millisecond
	eventCursor    = "skein:cursor"
	// maxReplay is the maximum size of the frames that a join receives from the history. A
	// client that missed more has to reload.
	maxReplay = 1 << 20
)

// resumption is what a join needs from the history.
type resumption struct {
	resumes bool
	since   channel.Position // after which broadcasts are missing; zero: from now on
	latest  int              // without since: number of the latest broadcasts to send
	from    uint64           // without since: only broadcasts that were published at this time or later, in microseconds
	marked  bool             // without since: the frames say that they are replayed, for Supabase clients

	// Set when the history was read.
	frames    []wsframe.Frame
	last      channel.Position
	recovered bool
}

// unknown is a position that no history has.
var unknown = channel.Position{Offset: 1} //nolint:gochecknoglobals // Go has no constants of structs

// newResumption reads the parameters of a join. latest is the number of broadcasts that
// every join receives.
func newResumption(params []byte, latest int) resumption {
	r := resumption{latest: latest}
	request := phx.Members(params, "_skein")[0]
	if len(request) == 0 || request[0] != '{' {
		return r
	}
	r.resumes = true
	if since := phx.Members(request, "since")[0]; len(since) > 0 && !bytes.Equal(since, []byte(phx.Null)) {
		var ok bool
		if r.since, ok = channel.ParsePosition(textOf(since)); !ok {
			r.since = unknown
		}
	}
	return r
}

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
func (r *resumption) needed() bool { return r.resumes || r.latest > 0 }

// read starts to read the history.
func (r *resumption) read(h hub.Histories, topic string, done func(*hub.Page, error)) {
	if r.since == (channel.Position{}) && r.latest > 0 {
		h.ReadLatest(topic, r.latest, done)
	} else {
		h.Read(topic, r.since, done)
	}
}

// take selects the frames of the page for this client.
func (r *resumption) take(p *hub.Page, f hub.Format) {
	n, recovered := p.After(r.since)
	r.recovered = recovered
	if r.since == (channel.Position{}) {
		n = min(r.latest, len(p.Broadcasts))
	}
	r.last = p.Last
	if r.marked {
		r.frames = r.replayed(p.Broadcasts[len(p.Broadcasts)-n:], f.Version)
	} else {
		r.frames = p.Frames(n, f)
	}
	size := 0
	for i, f := range slices.Backward(r.frames) {
		if size += f.Len(); size > maxReplay {
			r.recovered = r.since == (channel.Position{})
			r.frames = r.frames[i+1:]
			break
		}
	}
	if !r.recovered {
		r.frames = nil
	}
}

// replayed returns the frames for a Supabase client.
func (r *resumption) replayed(broadcasts []channel.Broadcast, v phx.Version) []wsframe.Frame {
	var frames []wsframe.Frame
	for _, b := range broadcasts {
		if f, err := v.Replayed(b); err == nil && b.Published >= r.from {
			frames = append(frames, f)
		}
	}
	return frames
}

// reply adds the position before the first frame to the response to the join.
func (r *resumption) reply(response Payload) (Payload, error) {
	if !r.resumes {
		return response, nil
	}
	if response.Data == nil {
		response.Data = []byte("{}")
	}
	end := bytes.LastIndexByte(response.Data, '}')
	if response.Binary || end < 0 || bytes.TrimLeft(response.Data, " \t\r\n")[0] != '{' {
		return response, errNoObject
	}
	before := r.last
	before.Offset -= uint64(len(r.frames))
	data := bytes.Clone(response.Data[:end])
	for range phx.Each(response.Data) {
		data = append(data, ',')
		break
	}
	data = append(data, `"_skein":{"cursor":"`+before.String()+`","recovered":`...)
	if r.recovered {
		data = append(data, "true}}"...)
	} else {
		data = append(data, "false}}"...)
	}
	return Payload{Data: data}, nil
}

var errNoObject = errors.New("the reply to a join with _skein must be a JSON object")

// position is the progress of a channel that has read the history. It is guarded by the
// hub's lock for deliveries.
type position struct {
	last       channel.Position // everything up to it was sent, or is not for this client
	resumes    bool             // the client knows its position
	announcing bool             // a skein:cursor event follows soon
	lost       bool             // a broadcast is missing, and the channel ends
}

// follows reports whether the client needs the broadcast at this position. If an earlier
// one is missing, it ends the channel. The client joins again and receives both.
func (c *Channel) follows(at channel.Position) bool {
	if c.extra == nil || c.extra.position == nil {
		return true
	}
	p := c.extra.position
	same := at.Epoch == p.last.Epoch
	switch {
	case p.lost || same && at.Offset <= p.last.Offset:
		return false
	case p.resumes && (!same || at.Offset != p.last.Offset+1):
		p.lost = true
		time.AfterFunc(0, func() { // without the lock
			c.session.shared.counts.add(failed)
			c.end(LeftLost, c.version().Error(c.joinRef(), phx.Text(c.name()), reason(channel.ErrUnavailable)))
		})
		return false
	}
	p.last = at
	return true
}

// announce sends the position of the client soon, because the last broadcast did not
// contain it.
func (c *Channel) announce() {
	if c.extra == nil || c.extra.position == nil {
		return
	}
	p := c.extra.position
	if !p.resumes || p.announcing {
		return
	}
	p.announcing = true
	time.AfterFunc(cursorInterval, func() {
		c.session.shared.Hub.BetweenDeliveries(c.topic, c, func() {
			p.announcing = false
			f, err := c.version().BroadcastAt(channel.Broadcast{
				Topic: c.topic, Event: eventCursor, Payload: []byte(`{"cursor":"` + p.last.String() + `"}`), Position: p.last,
			})
			if err == nil { // never fails for text
				c.session.conn.Send(f)
			}
		})
	})
}

// Excluded implements [hub.Subscriber].
func (c *Channel) Excluded(at channel.Position) {
	switch c.state.Load() {
	case joining:
		c.join.buffer.add(wsframe.Frame{}, at)
	case joined:
		if c.follows(at) {
			c.announce()
		}
	}
}
