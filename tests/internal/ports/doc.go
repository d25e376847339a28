// Package ports compares the tables of docs/security.md with the programs: the sockets on which they listen, and who
// may call each route and gRPC method in each setup. The programs use their default ports, so the tests run in a
// separate network namespace.
package ports
