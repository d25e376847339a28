package rpc

import (
	"errors"
	"net"
	"slices"

	"google.golang.org/grpc/credentials"

	"github.com/skein-mesh/skein/pkg/apikey"
)

var errWouldOpen = errors.New("api-keys: the list is empty, so every caller could make all calls; keep a key, or restart the process if you want that")

// PrepareKeys reads the files of a valid list, and returns the function that makes its keys
// replace the current ones. It refuses to open servers that need a key so far. The zero value
// stays without protection.
func (s Security) PrepareKeys(list apikey.List) (replace func(), _ error) {
	switch {
	case s.keys == nil:
		return func() {}, nil
	case len(list.APIKeys) > 0:
	case s.tls == nil && s.Keys().Len() > 0:
		return nil, errWouldOpen
	default:
		return func() { s.keys.Replace(nil) }, nil
	}
	if s.own != nil {
		list.APIKeys = append(slices.Clip(list.APIKeys), *s.own)
	}
	keys, err := apikey.Load(list)
	if err != nil {
		return nil, err
	}
	return func() { s.keys.Replace(keys) }, nil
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
	if c.keys.Keys().Len() > 0 {
		return c.optional.ServerHandshake(conn)
	}
	return c.TransportCredentials.ServerHandshake(conn)
}

// Clone implements [credentials.TransportCredentials].
func (c byKeys) Clone() credentials.TransportCredentials {
	return byKeys{c.TransportCredentials.Clone(), c.optional.Clone(), c.keys}
}
