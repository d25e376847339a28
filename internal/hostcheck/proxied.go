package hostcheck

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// This file recognizes the requests that a proxy has passed on. A port on loopback needs no key,
// because only this machine can reach it. A proxy on this machine would lend that trust to strangers.

// NeedsKey is the remedy for a caller of the API.
const NeedsKey = "add api-keys, which skein keys api makes, and send the key, or call Skein without the proxy"

// marks has the headers that proxies add, as net/http spells them, and in lower case for gRPC.
var marks = func() (all [][2]string) { //nolint:gochecknoglobals // a constant table
	for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip", "Via"} {
		all = append(all, [2]string{name, strings.ToLower(name)})
	}
	return all
}()

// Unproxied returns an error if a proxy has marked a request. The values do not matter, because
// the client of the proxy may have chosen them.
func Unproxied(h http.Header) error {
	for _, mark := range marks {
		if h[mark[0]] != nil {
			return notLocal(mark[0])
		}
	}
	return nil
}

// UnproxiedCall is [Unproxied] for the metadata of a gRPC call.
func UnproxiedCall(metadata map[string][]string) error {
	for _, mark := range marks {
		if metadata[mark[1]] != nil {
			return notLocal(mark[1])
		}
	}
	return nil
}

func notLocal(header string) error {
	return fmt.Errorf("a proxy has forwarded this request (header %s), so it does not count as local", header)
}

// Loopback reports whether only this machine can reach address, which is "host:port".
func Loopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback())
}

// OverLoopback reports whether both ends of a request's connection have loopback addresses. The caller's address is
// not enough, because the sidecar of a service mesh can call the address of its pod from 127.0.0.6.
func OverLoopback(r *http.Request) bool {
	caller, err := netip.ParseAddrPort(r.RemoteAddr)
	own, isTCP := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return err == nil && isTCP && caller.Addr().IsLoopback() && own.IP.IsLoopback()
}

// Exposed reports whether the operator has opened a listener to other machines.
func Exposed(l net.Listener) bool {
	a, ok := l.Addr().(*net.TCPAddr)
	return ok && !a.IP.IsLoopback()
}
