// Package handlers makes the same calls of handlers through the last release and through the current programs. It
// compares what the backend receives, what the client gets, and the spans and counters. The payload of each call tells
// the backend how to respond.
//
// The calls are joins and pushes. The tests of services/edge/internal/callout have leaves, connects and origins.
//
// It also counts the pushes that each release loses to uWSGI, Gunicorn, Puma, Node, Go, nginx and Apache: when they are
// busy, when they close idle connections, and when they restart. No push may arrive twice. Further tests show that open
// connections hide no change of the address or the certificates, and occupy no worker.
//
// Each row of the manual's table of servers runs against its server, with visitors beside Skein.
//
// The tests run in network namespaces of their own, and need root. SKEIN_RELEASED_BIN selects other programs
// to compare with.
package handlers
