package callout

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/callstream"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/pushkey"
	"github.com/skein-mesh/skein/pkg/channel"
)

// outcome is the result of a call, and a metric label.
type outcome string

const (
	answered     outcome = "answered"
	timeout      outcome = "timeout"      // no response within the timeout
	unavailable  outcome = "unavailable"  // no router or backend accepted the call, or the edge stopped
	overloaded   outcome = "overloaded"   // too many concurrent calls at the edge, the router or the backend
	crashed      outcome = "crashed"      // the backend failed, or its response was invalid
	unconfigured outcome = "unconfigured" // the routers have no handler for the namespace
)

func outcomeOf(err error) outcome {
	switch {
	case errors.Is(err, channel.ErrOverloaded):
		return overloaded
	case errors.Is(err, channel.ErrUnavailable), errors.Is(err, context.Canceled):
		return unavailable
	case errors.Is(err, context.DeadlineExceeded):
		return timeout
	}

	switch status.Code(err) { //nolint:exhaustive // routers return no other codes
	case codes.OK:
		return answered
	case codes.DeadlineExceeded:
		return timeout
	case codes.Unavailable, codes.Canceled:
		return unavailable
	case codes.ResourceExhausted:
		return overloaded
	case codes.FailedPrecondition, codes.Unimplemented:
		return unconfigured
	}
	return crashed
}

// withCause marks the error of an outcome if the router blames the size of the call, or still awaits the response.
func (c *Callout) withCause(err, ofRouter error) error {
	switch {
	case status.Code(ofRouter) == codes.OutOfRange:
		return errors.Join(err, limits.ErrHandler)
	case c.isHeld(ofRouter):
		return errors.Join(err, pushkey.ErrPending)
	}
	return err
}

// isHeld reports whether a router has held a push back behind a slow one, so that its session can ask again. An edge
// that drains conceals that, because its sessions would go on waiting.
func (c *Callout) isHeld(ofRouter error) bool {
	return errors.Is(ofRouter, callstream.ErrPending) && !c.isDraining()
}

func (c *Callout) isDraining() bool { return c.draining != nil && c.draining() }

// err returns the error for [session.Backend]. If the configurations of routers and edges
// differ, the client can retry, because this happens during every change of the
// configuration.
func (o outcome) err() error {
	switch o {
	case answered:
		return nil
	case timeout:
		return channel.ErrTimeout
	case unavailable, unconfigured:
		return channel.ErrUnavailable
	case overloaded:
		return channel.ErrOverloaded
	case crashed:
	}
	return channel.ErrCrashed
}
