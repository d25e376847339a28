package webhook

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
)

// sharing returns a connection whose calls all use the pool.
func sharing(address string, config func() *tls.Config) *Conn {
	base, _ := url.Parse(address)
	settings := &Settings{Calls: 64}
	conn := New(base, Config{TLS: config, Settings: func() *Settings { return settings }, MaxResponse: 1000})
	conn.pool.reuse.proved = true
	conn.pool.reuse.nextWitness = time.Now().Add(time.Hour)
	return conn
}

func TestBackendCanChangeItsProtocol(t *testing.T) {
	var offered atomic.Value
	versions := make(chan int, 10)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		versions <- r.ProtoMajor
		w.WriteHeader(http.StatusNoContent)
	}))
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{Certificates: server.TLS.Certificates, NextProtos: []string{offered.Load().(string)}}, nil
	}}
	server.StartTLS()
	defer server.Close()

	roots := server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	conn := sharing(server.URL, func() *tls.Config { return &tls.Config{RootCAs: roots} })
	defer conn.Close()
	for _, want := range []int{1, 2, 1} {
		offered.Store([]string{1: "http/1.1", 2: "h2"}[want])
		conn.pool.retire(conn.pool.current())

		if _, err := handlerv1.NewChannelHandlerClient(conn).Push(t.Context(), &handlerv1.PushRequest{}); err != nil {
			t.Fatal(err)
		}
		if got := <-versions; got != want || len(versions) > 0 {
			t.Errorf("got HTTP/%d and %d further requests, want HTTP/%d once", got, len(versions), want)
		}
	}
}
