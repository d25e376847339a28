// Package outbox tests skein outbox with real routers, PostgreSQL and PgBouncer. Each test has
// its own servers. After make build:
//
//	go test -tags e2e ./tests/outbox
//	go test -tags e2e ./tests/outbox -run '^$' -bench .
package outbox
