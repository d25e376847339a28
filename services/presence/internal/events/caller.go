package events

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/pkg/cluster"
)

// caller makes unary calls at one ready router, and changes to the next one after an error. It is
// not safe for concurrent use.
type caller struct {
	deps    Deps
	timeout time.Duration
	turn    int
}

// Invoke implements [grpc.ClientConnInterface].
func (c *caller) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	var ready []cluster.Member
	for _, m := range c.deps.Members() {
		if m.Role == cluster.RoleRouter && m.State == cluster.StateReady {
			ready = append(ready, m)
		}
	}
	if len(ready) == 0 {
		return errors.New("no router is ready")
	}
	router := ready[c.turn%len(ready)]
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	conn, err := c.deps.Conn(router)
	if err == nil {
		err = conn.Invoke(ctx, method, args, reply, opts...)
	}
	if err != nil {
		c.turn++
		return fmt.Errorf("router %s: %s", router.ID, status.Convert(err).Message())
	}
	return nil
}

// NewStream implements [grpc.ClientConnInterface].
func (*caller) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}
