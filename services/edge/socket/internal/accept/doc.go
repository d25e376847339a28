// Package accept accepts TCP connections for the epoll engine. Package net adds each connection
// to Go's poller, from which the engine can only take it by duplicating and closing it. Here a
// connection enters the poller only if it has to wait, which most handshakes without TLS never do.
package accept
