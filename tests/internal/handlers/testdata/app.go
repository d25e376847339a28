// An app that records each call and agrees, with and without TLS. The test replaces the comments in capitals.
package main

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

var requests *os.File

func handle(w http.ResponseWriter, r *http.Request) {
	// HANDLER
	body, _ := io.ReadAll(r.Body)
	line, _ := json.Marshal(map[string]any{"headers": r.Header["X-Side"], "body": string(body)})
	requests.Write(append(line, '\n'))
	io.WriteString(w, `{"reply":{"status":"ok"}}`)
}

func newServer(address string) *http.Server {
	server := &http.Server{Addr: address, Handler: http.HandlerFunc(handle), ReadTimeout: 30 * time.Second}
	// SERVER
	return server
}

func main() {
	var err error
	if requests, err = os.OpenFile("requests", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600); err != nil {
		log.Fatal(err)
	}
	stopped, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)

	plain, secure := newServer(os.Args[1]), newServer(os.Args[2])
	go func() { log.Print(plain.ListenAndServe()) }()
	go func() { log.Print(secure.ListenAndServeTLS("cert.pem", "key.pem")) }()

	<-stopped.Done()
	plain.Shutdown(context.Background())
	secure.Shutdown(context.Background())
}
