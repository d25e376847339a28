package webhook

import (
	"net/http"
	"sync"
	"time"

	"github.com/skein-mesh/skein/internal/wait"
)

const (
	// proofTime is how long the witness must stay open. The margin above idleTime is for the way of
	// a request to the backend.
	proofTime = idleTime + 250*time.Millisecond
	// Bounds of the time without reuse after a call was lost on a reused connection.
	minPenalty = 5 * time.Second
	maxPenalty = 10 * time.Minute
)

// usage is the kind of connection that a call gets.
type usage int

const (
	shared  usage = iota // one of the pool
	single               // a new one that ends with the call
	witness              // a new one that is then left idle, to see whether the backend keeps it
)

// reuse decides whether calls share connections. HTTP/1.1 lets a server close a connection at any
// time without notice, and uWSGI does so after each response. A request that crosses this close
// fails, and nothing shows whether it was processed. So calls share connections only while the
// backend has proved that it keeps an idle one for longer than the pool does.
//
// The proof comes from a witness: the connection of one call, which is left idle for proofTime after its response.
// There is at most one at a time. HTTP/2 needs no such test. The states are:
//   - Unproved: each call gets a new connection, and one of these becomes the witness.
//   - Proved: calls share connections, and a witness repeats the test after each renewTime.
//   - Barred: a call was lost on a reused connection, so no witness begins or counts until barredUntil.
type reuse struct {
	mu          sync.Mutex // guards the fields below
	proved      bool
	hasWitness  bool      // a witness exists
	nextWitness time.Time // of the next witness while the proof holds
	barredUntil time.Time // no witness before this time
	losses      int       // that have caused a penalty, in a row
	idle        idleConn  // the witness after its response, or nil
}

// idleConn is the part of [http.ClientConn] that a witness needs.
type idleConn interface {
	Err() error
	Close() error
}

// next returns the connection for a call. Unless that is shared, the caller must then call
// closed or responded.
func (r *reuse) next(now time.Time) usage {
	r.mu.Lock()
	defer r.mu.Unlock()

	mayTest := !r.hasWitness && !now.Before(r.barredUntil)
	needsProof := !r.proved || !now.Before(r.nextWitness)
	switch {
	case mayTest && needsProof:
		r.hasWitness = true
		r.nextWitness = now.Add(renewTime)
		return witness
	case r.proved:
		return shared
	}
	return single
}

// closed records that a new connection has ended without showing anything.
func (r *reuse) closed(how usage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if how == witness {
		r.hasWitness = false
	}
}

// responded takes over a new connection after its response.
func (r *reuse) responded(how usage, conn idleConn, resp *http.Response) {
	multiplexed := resp.ProtoMajor > 1 // GOAWAY names the requests that were processed
	watch := how == witness && !multiplexed && !resp.Close

	r.mu.Lock()
	r.proved = r.proved || multiplexed
	if watch {
		r.idle = conn
	}
	r.mu.Unlock()

	if watch {
		time.AfterFunc(proofTime, r.conclude)
		return
	}
	_ = conn.Close() // its call is complete
	r.closed(how)
}

// conclude closes the witness, and records whether the backend had kept it.
func (r *reuse) conclude() {
	r.mu.Lock()
	conn := r.idle
	r.idle = nil
	r.mu.Unlock()
	if conn == nil {
		return
	}

	kept := conn.Err() == nil
	now := time.Now()
	r.mu.Lock()
	r.proved = kept && !now.Before(r.barredUntil)
	r.hasWitness = false
	r.mu.Unlock()

	_ = conn.Close() // it has no call
}

// failed ends the proof after a call without a response, because another server may have the
// address now. A server that loses calls although it passes the test gets growing penalties.
func (r *reuse) failed(lost bool, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.proved = false
	if !lost || now.Before(r.barredUntil) {
		return
	}

	if now.Sub(r.barredUntil) > maxPenalty {
		r.losses = 0
	}
	penalty := wait.Backoff{First: minPenalty, Max: maxPenalty, Factor: 4, Failures: r.losses}
	r.barredUntil = now.Add(penalty.Next())
	r.losses++
}
