// Package backoff tells refused clients when to try again, in the same way for all transports.
//
// Stock clients do not read that time, and use their own timers. So the edge holds their refusal
// for a part of it, and names only the rest.
package backoff

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// Param is the parameter of a connection whose client reads [Close] and waits by itself.
const Param = "_skein_wait"

// Codes that close the socket of a client that follows its [Refusal]. They stand for HTTP statuses.
const (
	CodeRefused  wsframe.Code = 4429 // the client should wait
	CodeRejected wsframe.Code = 4403 // the client needs another login
)

const (
	// Patience is the time after the start of a handshake or a join until which its refusal may
	// be held. Stock clients give up after 10 s.
	Patience = 8 * time.Second
	// MaxHold is the maximum time for which a refusal is held.
	MaxHold = 4 * time.Second
	// Least is the time that a client is told to wait after a hold that has covered all of it.
	// phoenix.js waits as long before it joins again.
	Least = time.Second
)

// ErrHandler marks the failure of a connect handler that every other edge would meet, too.
var ErrHandler = errors.New("the handler failed")

// Refusal is a response that rejects a connection.
type Refusal struct {
	Status int           // HTTP status; 0 accepts the connection
	Body   string        // usually empty; with RetryAfter, the reason
	After  time.Duration // delay of the response

	RetryAfter time.Duration // the client should try again after this time; 0 if it is not known
	Follows    bool          // the client reads the refusal from a close frame, and waits by itself
}

// Temporary reports whether the same request can succeed later.
func Temporary(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests ||
		status == http.StatusRequestTimeout
}

// Explained returns the rejection of a login for a client that has asked for its reason. A temporary
// status of a connect handler must not look like a logout.
func Explained(r Refusal) Refusal {
	r.Follows = true
	r.Body = cmp.Or(r.Body, "rejected")
	if Temporary(r.Status) {
		r.RetryAfter = Soon()
	}
	return r
}

// Soon returns a time for a refusal whose cause names none. It varies, so that clients that were
// refused together do not return together.
func Soon() time.Duration { return Least + rand.N(Least) } //nolint:gosec // only spreads the load

// Hold returns the time for which the edge holds a refusal that asks the client to wait, if the
// client has the given patience left.
func Hold(wait, patience time.Duration) time.Duration { return max(min(wait, MaxHold, patience), 0) }

// Reason returns the JSON object with a reason and the time to wait, which is left out if it is 0.
func Reason(reason string, wait time.Duration) []byte {
	if wait <= 0 {
		return fmt.Appendf(nil, `{"reason":%s}`, phx.Text(reason))
	}
	return fmt.Appendf(nil, `{"reason":%s,"retry_after_ms":%d}`, phx.Text(reason), roundUp(wait, time.Millisecond))
}

// WaitIn returns the time in an object of [Reason], or 0.
func WaitIn(object []byte) time.Duration {
	ms, _ := strconv.ParseUint(string(phx.Members(object, "retry_after_ms")[0]), 10, 31) // 0 if it is missing
	return time.Duration(ms) * time.Millisecond
}

// Seconds returns the value of the header Retry-After.
func Seconds(wait time.Duration) string {
	return strconv.FormatInt(max(roundUp(wait, time.Second), 1), 10)
}

// Close returns the frame that refuses a WebSocket whose client follows it. Browsers hide the
// response to a failed handshake from the page, but not the reason of a close.
func Close(r Refusal) wsframe.Frame {
	const room = wsframe.MaxControl - 2 // beside the code
	code, status := CodeRefused, []byte(nil)
	if r.RetryAfter == 0 {
		code, status = CodeRejected, strconv.AppendInt(nil, int64(r.Status), 10)
	}

	for runes := room; ; runes-- { // The reason is cut, so that the object stays complete.
		object := phx.WithMember(Reason(fmt.Sprintf("%.*s", runes, r.Body), r.RetryAfter), "status", status)
		if len(object) <= room {
			return wsframe.NewClose(code, string(object))
		}
	}
}

func roundUp(d, unit time.Duration) int64 { return int64((d + unit - 1) / unit) }
