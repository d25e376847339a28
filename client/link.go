package client

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/wait"
)

const (
	// A connection needs a health check after it has been unused for quietTrips round trips, but for at least
	// minQuiet and at most maxQuiet. A check costs a round trip, so a distant router is checked less often.
	quietTrips         = 30
	minQuiet, maxQuiet = time.Second, 5 * time.Second

	// headStart is how much longer than a round trip a check may take before the link opens a second connection.
	headStart = 250 * time.Millisecond
	// maxTrip limits the estimate of the round trip, and is the estimate until the first response.
	maxTrip = time.Second
)

// link is the connection to one router. It implements [grpc.ClientConnInterface].
//
// A network can forget a connection without telling either side, and a frozen process sends no pings. A publish on
// such a connection would end with an unknown result, so after a pause, a health check goes first. No timeout can
// tell a dead connection from a slow one. So a late check only opens a second connection, and the first of the two
// that responds carries the calls. A call that only reads can be lost or repeated without harm, so it does not wait.
type link struct {
	// Static after construction.
	dial   func() (*grpc.ClientConn, error)
	checks sync.WaitGroup

	mu sync.Mutex // guards the fields below
	// current is the connection for new calls. It is never nil.
	current *grpc.ClientConn
	// users counts the calls, streams and checks of each open connection, and one more for the current connection.
	// A connection closes when its count reaches zero, so a replaced one still finishes its calls.
	users map[*grpc.ClientConn]int
	// used is when the latest call began. A long pause since then makes the next call start a check.
	used time.Time
	// trip estimates the round trip to the router. A faster call lowers it, and a slower check raises it.
	trip time.Duration
	// checked is nil unless a check is running. Calls wait until it is closed, which happens as soon as the link
	// knows which connection to use.
	checked chan struct{}
	// gauged is the last connection whose round trip [link.gauge] has measured, so that it measures each only once.
	gauged *grpc.ClientConn
	// closed is true after Close. The link then starts no check, and keeps its current connection.
	closed bool
}

func newLink(dial func() (*grpc.ClientConn, error)) (*link, error) {
	conn, err := dial()
	if err != nil {
		return nil, err
	}
	return &link{dial: dial, current: conn, users: map[*grpc.ClientConn]int{conn: 1}, trip: maxTrip}, nil
}

// Invoke implements [grpc.ClientConnInterface].
func (l *link) Invoke(ctx context.Context, method string, req, resp any, options ...grpc.CallOption) error {
	send := func(ctx context.Context, conn *grpc.ClientConn) error {
		err := conn.Invoke(ctx, method, req, resp, options...)

		if a, ok := ctx.Value(attemptKey{}).(*attempt); ok {
			l.measure(a.sent.Load(), err)
		}
		if status.Code(err) == codes.DeadlineExceeded {
			l.gauge() //nolint:contextcheck // it serves later calls
		}
		return explainWrongPort(err, conn.Target())
	}

	checked := l.prepare(ctx)
	if checked != nil && onlyReads(method) {
		err := l.sendDuringCheck(ctx, checked, send)
		if !unanswered(err) || ctx.Err() != nil {
			return err
		}
	}

	if checked != nil {
		select {
		case <-checked:
		case <-ctx.Done(): // gRPC returns its status, and sends nothing
		}
	}

	conn := l.acquire()
	defer l.release(conn)
	return send(ctx, conn)
}

// unanswered reports whether a call that has ended with err may have got no response.
func unanswered(err error) bool {
	code := status.Code(err)
	return code == codes.Canceled || code == codes.DeadlineExceeded || code == codes.Unavailable
}

// measure takes the round trip from a call that has got a response.
func (l *link) measure(sent *time.Time, err error) {
	if sent == nil || unanswered(err) {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.trip = min(l.trip, time.Since(*sent))
}

// gauge measures the round trip with a health check, once for each connection, if the estimate is high. A high estimate
// may come from a router that was only busy. It needs correcting, because [link.prepare] lets a call skip the wait for
// a check if its timeout is short compared with the estimate.
func (l *link) gauge() {
	l.mu.Lock()
	defer l.mu.Unlock()

	conn := l.current
	near := l.trip <= headStart
	if near || l.gauged == conn || l.closed || conn.GetState() != connectivity.Ready {
		return
	}

	l.gauged = conn
	l.checks.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), maxTrip) //nolint:forbidigo // it serves later calls
		defer cancel()

		sent := time.Now()
		_, err := healthv1.NewHealthClient(conn).Check(ctx, &healthv1.HealthCheckRequest{})
		l.measure(&sent, err)
	})
}

// NewStream implements [grpc.ClientConnInterface]. A stream needs no check, because it can be opened again.
func (l *link) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	conn := l.acquire()
	release := sync.OnceFunc(func() { l.release(conn) })

	stream, err := conn.NewStream(ctx, desc, method, append(options, grpc.OnFinish(func(error) { go release() }))...)
	if err != nil {
		release()
		return nil, explainWrongPort(err, conn.Target())
	}

	l.gauge() //nolint:contextcheck // it serves later calls
	return stream, nil
}

// prepare begins a check after a pause, and returns what a call has to wait for, or nil.
// Responses do not end a pause, because they may have waited in the socket while the process was frozen.
func (l *link) prepare(ctx context.Context) <-chan struct{} {
	now := time.Now().Round(0) // The monotonic clock stands still while a machine is suspended.
	left := DefaultTimeout
	if deadline, set := ctx.Deadline(); set {
		left = time.Until(deadline)
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	paused := now.Sub(l.used).Abs() > min(max(quietTrips*l.trip, minQuiet), maxQuiet)
	l.used = now
	needsCheck := paused && l.checked == nil && !l.closed
	if needsCheck && l.current.GetState() == connectivity.Ready {
		checked := make(chan struct{})
		patience := l.trip + min(headStart, left/4)
		l.checked = checked
		l.checks.Go(func() { l.check(patience, checked) }) //nolint:contextcheck // other calls wait for it too
	}

	if left <= 3*l.trip { // too short for the check, a second connection and the call
		return nil
	}
	return l.checked
}

// check lasts until one of the connections responds. Any status will do, such as that of a proxy without a route
// for health checks. It also ends when gRPC finds the first connection broken, and replaces it by itself.
func (l *link) check(patience time.Duration, checked chan<- struct{}) {
	proceed := sync.OnceFunc(func() { close(checked) })
	defer proceed()

	first := l.acquire()
	began := time.Now()
	defer l.release(first)

	// This context lasts as long as the first connection is silent.
	silent, cancel := context.WithCancel(context.Background()) //nolint:forbidigo // it serves several calls
	defer cancel()
	l.checks.Go(func() {
		defer cancel()
		_, _ = healthv1.NewHealthClient(first).Check(silent, &healthv1.HealthCheckRequest{})
	})

	replaced := false
	late := wait.Sleep(silent, patience)
	if late {
		replaced = l.trySecond(silent, proceed)
	}

	var took time.Duration
	if replaced {
		l.gauge()
	} else {
		l.use(first)
		took = min(time.Since(began), maxTrip)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.trip = max(l.trip, took)
	l.checked = nil
}

// trySecond opens another connection, and reports whether it is ready before ctx ends. Calls also use it while it
// fails, so that they get its error without being sent, and go to the next router.
func (l *link) trySecond(ctx context.Context, proceed func()) bool {
	second, err := l.dial()
	if err != nil { // it only reads the options, which were valid before
		return false
	}

	l.mu.Lock()
	l.users[second]++
	l.mu.Unlock()
	defer l.release(second)

	for {
		second.Connect()
		state := second.GetState()
		if state == connectivity.Ready || state == connectivity.TransientFailure {
			l.use(second)
			proceed()
		}

		if state == connectivity.Ready {
			return true
		}
		changed := second.WaitForStateChange(ctx, state)
		if !changed {
			return false
		}
	}
}

// use selects the connection for new calls. The previous one stays open for its calls and streams.
func (l *link) use(conn *grpc.ClientConn) {
	l.mu.Lock()
	l.users[conn]++
	if !l.closed {
		l.current, conn = conn, l.current
	}
	l.mu.Unlock()

	l.release(conn) // After the swap, this is the previous connection. A closed link releases the new one instead.
}

func (l *link) isCurrent(conn *grpc.ClientConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return conn == l.current
}

func (l *link) acquire() *grpc.ClientConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.users[l.current]++
	return l.current
}

func (l *link) release(conn *grpc.ClientConn) {
	l.mu.Lock()
	l.users[conn]--
	unused := l.users[conn] == 0
	if unused {
		delete(l.users, conn)
	}
	l.mu.Unlock()

	if unused {
		_ = conn.Close() // fails only after Close
	}
}

// Close closes all connections, and waits for a check.
func (l *link) Close() error {
	l.mu.Lock()
	l.closed = true
	conns := slices.Collect(maps.Keys(l.users))
	l.mu.Unlock()

	var err error
	for _, conn := range conns {
		closed := conn.Close()
		if conn == l.current { // The last user of another one may have closed it.
			err = closed
		}
	}

	l.checks.Wait()
	return err
}
