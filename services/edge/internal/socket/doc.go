// Package socket serves the WebSockets of an edge. It upgrades HTTP requests with
// gofiber/contrib/v3/websocket, passes each complete message to a [transport.Handler] and
// sends the frames that are queued with [Conn.Send].
//
// # Mounts
//
// A server has one or more mounts. A [Mount] is a path with its own limits. This package
// checks the headers of the handshake, the serializer version, the subprotocols and the
// number of sockets of an address. [Mount.Admit] authorizes the client and returns the
// handler of the socket.
//
// # Server-sent events
//
// A request for a stream passes the same checks, and the same engines take its connection over.
// They write its frames without a header, send heartbeats, and expect no data from the client.
// Package sse has the protocol.
//
// # Load balancers
//
// With [Options.Balancers], every connection must come from one of these networks and
// begin with a PROXY protocol header, which contains the address of the client. Other
// connections are rejected. This package reads the header itself. With the listener of
// package proxyproto, the epoll engine could not take over the connection, and one slow
// header would delay other clients.
//
// # Engines
//
// On Linux, TCP connections belong to an epoll loop from their start, and get a goroutine for
// their HTTP requests when they have sent something. After a WebSocket handshake, the loop
// reads many sockets into one buffer, and a flusher writes all queued frames of a socket
// in one system call. An idle socket needs no goroutine and no buffer. The portable engine
// serves all other connections: those of other operating systems and other listeners. It
// uses two goroutines and a small buffer for each socket. Both engines behave the same and
// pass the same tests.
//
// # TLS
//
// With [Options.TLS], the goroutine of the HTTP request makes the TLS handshake. In the epoll
// engine, the loop then decrypts and the flusher encrypts, each into its own buffer.
//
// # Compression
//
// A mount can accept permessage-deflate, always without context takeover. The server then
// keeps no compression state between two messages, and compresses a broadcast once
// ([wsframe.Deflate]) for all sockets that support it ([Conn.Deflates]). Offers that
// require a smaller window are declined, because the compressor has a fixed window.
// Messages from clients are decompressed up to [MountConfig.MaxMessageSize]. A client that
// sends compressed data that is longer than its content is closed with 1008.
//
// # Goroutines
//
// The epoll engine has one goroutine per loop and one per flusher, for any number of
// sockets. The portable engine has a reader and a writer per socket. Only one goroutine at
// a time calls a [transport.Handler]. [Mount.Admit] and the fallback handler run in the
// goroutine of their HTTP request.
//
// # Overload
//
// [Limits.OutboxBytes] limits the queued data of a socket. The send queue can grow to a
// multiple of this size while the client keeps reading ([backlog.Queue]). If the client
// reads too slowly, its socket is closed with 1013 and counted. A slow client does not
// delay other sockets: a write either does not block, or runs in a goroutine of its socket.
//
// [Options.Budget] limits the connections, and [Limits.Handshakes] limits the handshakes
// in progress. Further clients get 503 without a new goroutine.
//
// A rejection with a delay needs a goroutine. While 1024 rejections wait, further ones are
// sent immediately.
package socket
