package latest

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

// Limits for the values that are on their way.
const (
	minWindow   = 4 << 10  // bytes
	firstWindow = 16 << 10 // bytes; one second at 128 kbit/s
	growth      = 4        // of the window in one round trip

	// maxDelay is the time that values may add to the round trip of a client.
	maxDelay = int64(250 * time.Millisecond)
	// maxDistance limits the round trip that counts as distance, and not as a full buffer.
	maxDistance = int64(500 * time.Millisecond)
)

// A ping follows each quarter of the window. With less traffic, it follows at least pingBytes after
// pingInterval.
const (
	pingBytes    = 1 << 10
	pingInterval = int64(100 * time.Millisecond)
	maxPings     = 32 // without a pong
)

// A client that does not answer the first ping is not measured. The ping may be behind other frames, so
// the client has firstPongWait, and the time to read these frames at slowRate.
const (
	firstPongWait = int64(time.Second)
	maxPongWait   = int64(10 * time.Second)
	slowRate      = 16 << 10 // bytes per second
)

// window limits the bytes of values that a client has not read. A pong shows that the client has read
// everything before the ping, whatever buffers are between the edge and the client.
type window struct {
	sent, pinged, read int // bytes of values: in total, before the last ping, and before the last answered one
	size               int
	pings              []ping // without a pong, oldest first
	pingedAt           int64
	distance           int64 // the shortest round trip
	answers            bool  // the client has answered a ping
	answerBy           int64 // end of the wait for the first pong
}

type ping struct {
	at     int64
	sent   int // identifies the ping
	unread int // bytes that were on their way
}

// newWindow returns the window of a client that may still have to read ahead bytes.
func newWindow(now int64, answers bool, ahead int) *window {
	wait := min(firstPongWait+int64(ahead)*(int64(time.Second)/slowRate), maxPongWait)
	return &window{size: firstWindow, distance: maxDistance, answers: answers, answerBy: now + wait}
}

func pingPayload(sent int) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(sent)) //nolint:gosec // not negative
}

// Greeting returns a ping that shows whether a client answers pings, before it receives values.
func Greeting() wsframe.Frame { return wsframe.New(wsframe.Ping, pingPayload(0)) }

// AnswersGreeting reports whether a pong belongs to [Greeting].
func AnswersGreeting(payload []byte) bool { return bytes.Equal(payload, pingPayload(0)) }

// undecided reports whether the first pong is still expected.
func (w *window) undecided(now int64) bool { return w != nil && !w.answers && now < w.answerBy }

// measures reports whether the window applies. A nil window never does.
func (w *window) measures(now int64) bool { return w != nil && (w.answers || now < w.answerBy) }

// open reports whether another value may follow. The age of the oldest ping stops values early if a
// fast connection stalls.
func (w *window) open(now int64) bool {
	late := w.answers && len(w.pings) > 0 && now-w.pings[0].at > w.distance+maxDelay
	return w.sent-w.read < w.size && !late
}

// nextPing returns a ping if one is due. A window that is not open always waits for a pong afterwards.
func (w *window) nextPing(now int64) (wsframe.Frame, bool) {
	fresh := w.sent - w.pinged
	dueByTime := fresh >= pingBytes && now-w.pingedAt >= pingInterval
	due := w.pinged == 0 || fresh >= w.size/4 || dueByTime
	if !due || fresh == 0 {
		return wsframe.Frame{}, false
	}

	w.pings = append(w.pings[:min(len(w.pings), maxPings-1)], ping{at: now, sent: w.sent, unread: w.sent - w.read})
	w.pinged = w.sent
	w.pingedAt = now
	return wsframe.New(wsframe.Ping, pingPayload(w.sent)), true
}

// pong reports whether a pong answers a ping. A client may answer only the latest of several pings.
func (w *window) pong(now int64, payload []byte) bool {
	i := slices.IndexFunc(w.pings, func(p ping) bool { return bytes.Equal(payload, pingPayload(p.sent)) })
	if i < 0 {
		return false
	}

	p := w.pings[i]
	w.pings = slices.Delete(w.pings, 0, i+1)
	w.read = p.sent
	w.answers = true

	trip := max(now-p.at, 1)
	w.distance = min(w.distance, trip)
	allowed := w.distance + maxDelay

	// At its rate, the client reads so many bytes in the allowed time. A window grows only if it is used,
	// because a short round trip of few bytes says little about many.
	fits := int(min(float64(p.unread)*float64(allowed)/float64(trip), float64(growth*p.unread)))
	if trip > allowed {
		w.size = max(min(w.size, fits), minWindow)
	} else {
		w.size = min(max(w.size, fits), max(firstWindow, growth*p.unread))
	}
	return true
}
