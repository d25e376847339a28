package seeds

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os/exec"

	"github.com/skein-mesh/skein/internal/kube"
)

// reason is why a strategy returned no addresses. It is the label of a metric, so all
// values are listed here. A failure is logged only if its reason differs from the
// previous one.
type reason string

const (
	none        reason = ""            // no failure
	timeout     reason = "timeout"     // no response in time
	notFound    reason = "not_found"   // no such name, file or command
	forbidden   reason = "forbidden"   // no permission for the file or the API
	unreachable reason = "unreachable" // the DNS server or the API server
	failed      reason = "failed"      // the command ended with an error
	malformed   reason = "malformed"   // the response contains something else than addresses
	empty       reason = "empty"       // the response contains no addresses
	other       reason = "other"
)

// errEmpty means that a response contains no addresses.
var errEmpty = errors.New("no addresses found")

func classify(err error) reason {
	lookup, isLookup := errors.AsType[*net.DNSError](err)
	_, isNetwork := errors.AsType[*net.OpError](err)
	_, isExit := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
		return none
	case errors.Is(err, errEmpty):
		return empty
	case errors.Is(err, errMalformed):
		return malformed
	case errors.Is(err, context.DeadlineExceeded), isLookup && lookup.IsTimeout:
		return timeout
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, exec.ErrNotFound), isLookup && lookup.IsNotFound:
		return notFound
	case errors.Is(err, fs.ErrPermission), errors.Is(err, kube.ErrForbidden):
		return forbidden
	case isExit:
		return failed
	case isLookup, isNetwork:
		return unreachable
	}
	return other
}
