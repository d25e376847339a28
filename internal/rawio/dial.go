package rawio

import (
	"context"
	"net"

	"google.golang.org/grpc/credentials"
)

// DialFunc opens a connection.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer applies [Wrap] to the connections of dial. The caller adds TLS afterwards.
func Dialer(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return Wrap(conn), nil
	}
}

// Credentials applies [Wrap] to the connections of a gRPC client, below the TLS of inner. A [Dialer] would come too
// early: gRPC sets TCP_USER_TIMEOUT only on a [net.TCPConn], and needs it to notice a lost server.
func Credentials(inner credentials.TransportCredentials) credentials.TransportCredentials {
	return wrapping{inner}
}

type wrapping struct {
	credentials.TransportCredentials
}

// ClientHandshake implements [credentials.TransportCredentials].
func (w wrapping) ClientHandshake(ctx context.Context, to string, c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return w.TransportCredentials.ClientHandshake(ctx, to, Wrap(c)) //nolint:wrapcheck // gRPC checks its type
}

// Clone implements [credentials.TransportCredentials].
func (w wrapping) Clone() credentials.TransportCredentials {
	return wrapping{w.TransportCredentials.Clone()}
}
