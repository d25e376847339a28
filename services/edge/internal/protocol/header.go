package protocol

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// header is the part of a channel that decides which messages belong to it, and how its frames are encoded.
//
// Apart from [header.Event], its exported methods read only the static fields, so any goroutine may call them.
type header struct {
	// Static after construction.
	topic   string
	ref     phx.Term // join_ref of the join, or its ref if that was null
	version phx.Version
	traits  traits

	// These fill the same word, which keeps a channel in its size class.
	phase  phase
	flags  flags
	relays int32 // relayed pushes in flight
}

// phase is how far a channel is in its life. A channel can skip a phase, but never returns to an earlier one.
type phase uint8

const (
	joining    phase = iota // the join is in progress
	joined                  // the client receives broadcasts, and its messages are handled
	warned                  // the same, but the client has been asked to join again; see warning.go
	standingIn              // the join has failed: the client receives by the right of a warned channel, but cannot push
	detached                // it receives only replies, and its waiting messages are still handled
	ended                   // its messages are refused
)

// receives reports whether the client receives the broadcasts of the topic.
func (p phase) receives() bool { return p == joined || p == warned || p == standingIn }

// takesPushes reports whether the channel accepts further pushes.
func (p phase) takesPushes() bool { return p == joined || p == warned }

// awaitsJoin reports whether the channel only lasts until its client joins again.
func (p phase) awaitsJoin() bool { return p == warned || p == standingIn }

// flags are the switches of a channel that change.
type flags uint8

const (
	occupying flags = 1 << iota // the edge was told that the channel occupies its topic
	watching                    // the client receives the presence list
	pushOnly                    // it has joined without a subscription
)

// traits are the static switches of a channel.
type traits uint8

const (
	anonymous traits = 1 << iota // the join_ref was null
	private                      // see [Options]
	rejoined                     // the client may hold presence diffs of an earlier channel; see rejoin.go
)

// Topic returns the topic in the hub and the mesh.
func (h *header) Topic() string { return h.topic }

// Name returns the topic as the client knows it.
func (h *header) Name() string {
	if h.private() {
		return strings.TrimSuffix(h.topic, channel.PrivateSuffix)
	}
	return h.topic
}

func (h *header) private() bool { return h.traits&private != 0 }

// Version returns the serializer of the channel.
func (h *header) Version() phx.Version { return h.version }

// NeedsListTwice reports whether the client may hold presence diffs of an earlier channel.
func (h *header) NeedsListTwice() bool { return h.traits&rejoined != 0 }

// Event encodes an event in the response of a handler. Only a step may call it.
func (h *header) Event(name string, p Payload) (wsframe.Frame, error) {
	return h.version.Push(phx.Push{
		JoinRef: h.replyRef(), Topic: phx.Text(h.Name()), Event: name, Payload: p.Data, Binary: p.Binary,
	})
}

// Notice encodes an event of the edge for this channel alone. The payload is JSON text, which every serializer can
// encode.
func (h *header) Notice(name string, payload []byte) wsframe.Frame {
	f, _ := h.version.Push(phx.Push{JoinRef: h.ref, Topic: phx.Text(h.Name()), Event: name, Payload: payload})
	return f
}

// Cursor encodes the event with the client's position.
func (h *header) Cursor(at channel.Position, inRef bool) wsframe.Frame {
	b := channel.Broadcast{Topic: h.Name(), Event: "skein:cursor", Payload: []byte(`{"cursor":"` + at.String() + `"}`)}
	if inRef {
		b.Position = at
	}

	f, _ := h.version.BroadcastAt(b) // never fails for text
	return f
}

// closeFrame encodes phx_close. The reason may be empty.
func (h *header) closeFrame(reason string) wsframe.Frame {
	return h.version.Close(h.joinRef(), phx.Text(h.Name()), reason)
}

// errorFrame encodes phx_error.
func (h *header) errorFrame(reason string) wsframe.Frame {
	return h.version.Error(h.joinRef(), phx.Text(h.Name()), reason)
}

// replyRef returns the join_ref for the results of pushes. After phx_error, the client can join again at any moment,
// and then drops each frame with the old join_ref. It accepts a reply without one, and finds the push by its ref.
func (h *header) replyRef() phx.Term {
	if h.phase == warned || h.phase == detached {
		return phx.Null
	}
	return h.ref
}

// joinRef returns the join_ref as the client sent it. Replies and pushes use ref.
func (h *header) joinRef() phx.Term {
	if h.traits&anonymous != 0 {
		return phx.Null
	}
	return h.ref
}

func (h *header) encodeReply(joinRef, ref, topic phx.Term, r Reply) (wsframe.Frame, error) {
	payload, err := r.checked()
	if err != nil {
		return wsframe.Frame{}, fmt.Errorf("reply: %w", err)
	}

	f, err := h.version.Reply(phx.Reply{
		JoinRef: joinRef, Ref: ref, Topic: topic,
		Status: cmp.Or(r.Status, phx.StatusOK), Response: payload.Data, Binary: r.Binary,
	})
	if err != nil {
		return wsframe.Frame{}, fmt.Errorf("reply: %w", err)
	}
	return f, nil
}

// hasOtherRef reports whether a message names another join of the topic.
func (h *header) hasOtherRef(m message) bool { return m.JoinRef != phx.Null && m.JoinRef != h.ref }

// refusesAtOnce reports whether m is a push that was shed, and whose refusal need not wait for its
// turn. Only clients with keys depend on the order of errors. A key is in the ref, or is all that
// [step.shedIfFull] has left of the payload.
func (h *header) refusesAtOnce(m message) bool {
	forJoinedChannel := h.phase.takesPushes() && m.JoinRef == h.ref
	if !m.shed || !forJoinedChannel || !isPush(m) {
		return false
	}

	_, _, keyed := pushkey.Parse(termText(m.Ref))
	return !keyed && m.Payload == nil
}
