package bench

import (
	"net"
	"net/http"
	"testing"
)

func TestRequestReachesAnIPv6AddressWithItsToken(t *testing.T) {
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("needs IPv6:", err)
	}
	defer l.Close()
	queries := make(chan string, 1)
	go http.Serve(l, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { queries <- r.URL.RawQuery }))
	o := DefaultJoin()
	o.Edge, o.Path, o.Sockets, o.Cooldown = []string{l.Addr().String()}, "/socket/websocket?token=a", 1, 0
	Join(t.Context(), o)
	if len(queries) == 0 || <-queries != "token=a&vsn=2.0.0" {
		t.Error("the server has not received both parameters")
	}
}
