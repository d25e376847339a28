// Package outbox tests skein outbox with real routers, PostgreSQL, PgBouncer and migration tools.
// Each test has its own servers. After make build and npm ci in this folder:
//
//	go test -tags e2e ./tests/outbox
//	go test -tags e2e ./tests/outbox -run '^$' -bench .
package outbox
