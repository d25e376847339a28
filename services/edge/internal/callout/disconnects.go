package callout

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/wait"
)

// Calls have their own streams, which can be back before the edge has learned that it has missed a disconnect. A banned
// user could then push to a handler, or receive a history. So these calls wait until the edge knows.

var (
	errAway   = status.Error(codes.Unavailable, "no router has responded to this edge for some seconds")
	errMissed = status.Error(codes.Unavailable, "this edge may have missed a disconnect of the client")
)

// checkDisconnects returns errAway if the job has to wait, and errMissed if it must fail.
func (j *job) checkDisconnects() error {
	if j.Kind != callstream.Push && j.Kind != callstream.History {
		return nil
	}

	count, known := j.callout.missedDisconnects()
	switch {
	case j.Kind == callstream.Push && count != j.missedDisconnects: // a suspended client receives no history any more
		return errMissed
	case !known:
		return errAway
	}
	return nil
}

// awaitReturn continues the attempt when the edge is no longer away, and fails it at its deadline or after a missed disconnect.
func (j *job) awaitReturn() {
	ctx, cancel := context.WithDeadline(j.attemptCtx, j.call.Deadline)
	defer cancel()

	err := j.checkDisconnects()
	for err == errAway { //nolint:errorlint // never wrapped
		slept := wait.Sleep(ctx, checkInterval)
		if !slept {
			break
		}
		err = j.checkDisconnects()
	}

	if err != nil {
		j.untried = nil
		j.proceed(false, err)
		return
	}
	j.callRouters()
}
