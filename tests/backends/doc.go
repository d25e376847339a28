// Package backends runs the same failures against every way of calling the routers: the Go client, the Node
// package, the HTTP API, the Python and Java code of the manual, and both clients of the Python package, each with its
// default settings.
//
// In each scenario, one driver for each client publishes with idempotency keys, and subscribes to the messages of all
// drivers. The tests print a table of failed calls and missed messages:
//
//	go test -tags e2e -v -parallel 4 ./tests/backends
//
// They need root, because they have their own DNS server in namespaces. With -release FOLDER, they use the programs
// and clients of another checkout, after make build and npm ci in its clients/node.
//
// # Drivers
//
// A driver subscribes to "order:*", and serves a push handler with the default limits of its library at the address
// SKEIN_HANDLER. For each line "ID BYTES TOPIC" of its input, it begins to publish {"id": ID, "pad": "xx..."}. It
// prints these lines:
//
//	ok ID                  the publish has succeeded
//	failed ID STATUS TEXT  it has failed
//	subscribed             the subscription has begun, or reports that messages may be lost
//	message ID             the subscription has received a message
//	ended STATUS TEXT      the subscription has given up
//
// With SKEIN_FAILURE_TIMEOUT, each driver follows docs/troubleshooting.md#slow-machines-and-pauses.
//
// For TestPauses, the Go and Node drivers read two more variables. With SKEIN_TIMEOUT, a publish has that many
// milliseconds and no idempotency key. With SKEIN_ONLY_PUBLISH, they do not subscribe.
package backends
