package rpc

import (
	"context"
	"errors"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/internal/grpccall"
)

var errWouldOpen = errors.New("api-keys: the list is empty, so every caller could make all calls; keep a key, or restart the process if you want that")

type undoKey struct{}

// Undoing marks the context of a reload that restores the previous configuration, because another
// service of the process has rejected the new one.
func Undoing(ctx context.Context) context.Context { return context.WithValue(ctx, undoKey{}, true) }

// PrepareKeys reads the files of a valid list, and returns the function that makes its keys
// replace the current ones. It refuses to open servers that need a key so far, except for
// [Undoing]. The zero value stays without protection.
func (s Security) PrepareKeys(ctx context.Context, list apikey.List) (replace func(), _ error) {
	if s.keys == nil {
		return func() {}, nil
	}

	wouldOpen := len(list.APIKeys) == 0 && s.tls == nil && s.Keys().Len() > 0
	if wouldOpen && ctx.Value(undoKey{}) == nil {
		return nil, errWouldOpen
	}

	keys, err := loadKeys(list)
	if err != nil {
		return nil, err
	}
	if err := keys.CheckChange(s.Keys()); err != nil {
		return nil, err
	}
	return func() { s.keys.Replace(keys) }, nil
}

// loadKeys returns nil for an empty list.
func loadKeys(list apikey.List) (*apikey.Keys, error) {
	if len(list.APIKeys) == 0 {
		return nil, nil
	}
	return apikey.Load(list)
}

// WatchKeys is [apikey.Current.Watch] for the keys of s.
func (s Security) WatchKeys(replaced func()) (stop func()) { return s.keys.Watch(replaced) }

// byKeys is the TLS of a server. Clients need a certificate while there are no API keys.
type byKeys struct {
	credentials.TransportCredentials // requires a certificate

	optional credentials.TransportCredentials
	keys     *apikey.Current
}

// ServerHandshake implements [credentials.TransportCredentials].
func (c byKeys) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if grpccall.IsOwn(conn) {
		return insecure.NewCredentials().ServerHandshake(conn)
	}
	if c.keys.Keys().Len() > 0 {
		return c.optional.ServerHandshake(conn)
	}
	return c.TransportCredentials.ServerHandshake(conn)
}

// Clone implements [credentials.TransportCredentials].
func (c byKeys) Clone() credentials.TransportCredentials {
	return byKeys{c.TransportCredentials.Clone(), c.optional.Clone(), c.keys}
}
