// Package longpoll serves the long-poll transport of Phoenix. Clients that cannot open a
// WebSocket receive messages with GET and send messages with POST.
//
// # Wire format
//
// As in Phoenix, most responses have HTTP status 200 and the real status in the JSON body.
// The exceptions are 400 for other HTTP methods and incomplete bodies, 415 for compressed
// bodies, and 503 from an edge that drains, is full or cannot serve the client.
// A client that should return later gets 429 or 502, with status 500 in the body.
// Load balancers understand 503, and
// phoenix.js tries again after it. A GET without a valid session token opens a session and
// returns 410 with the new token. Any other GET waits for messages, for at most the window.
//
//	200  the response contains messages, or the messages of a POST were handled
//	204  no messages within the window, or another GET replaced this one
//	403  rejected
//	408  a POST was not completed within the window; some of its messages may be dropped
//	410  the session does not exist; a GET has opened a new one
//	413  the POST is too large; none of its messages was handled
//	429  too many concurrent POSTs of one session; none of its messages was handled. Or a large POST had to wait
//	     and found no memory; its first messages may have been handled, and the rest is dropped
//	500  the session has ended, and the client should connect again
//
// [phx.Endings] defines whether a session ends with 410 or 500. It is 410 in the same cases
// as in Phoenix, although phoenix.js before 1.8.2 then continues without its channels.
// After 500, phoenix.js 1.5 to 1.8.17 connects and joins again.
//
// # Binary messages
//
// Clients send binary frames as lines in base64. With [Options.BinaryFrames], they receive
// {"binary": "..."} with the whole frame in base64. phoenix.js before 1.8.17 can only read
// strings of JSON text, and no version announces itself. By default, clients therefore
// receive a text message with {"_skein_b64": "..."} in place of the binary payload.
//
// # Sessions
//
// A session is in the memory of one edge. Its token contains the id of this edge and a
// secret of 126 bits. Other edges forward requests to this edge through a router, so load
// balancers do not need sticky sessions. A token is valid only for its own mount.
//
// Browsers and proxies repeat a GET whose connection broke. Each response with messages
// therefore changes the token, and a GET with the previous token receives the same messages
// again. Only the first such response of a session is not repeated; if it is lost, the joins
// in it time out.
//
// # Moves
//
// A client that moves to another edge receives phx_error for its channels, and status 500
// when it has sent its remaining pushes. See move.go.
//
// # Goroutines
//
// The package starts no goroutines. Each request runs in the goroutine of its HTTP request.
// The handler of a session is called by the POST that has its turn, or by
// [Server.Run] when the session ends.
package longpoll
