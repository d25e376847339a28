// Package ports compares the manual's table of ports with the sockets on which the programs listen. The programs use
// their default ports, so the tests run in a separate network namespace.
package ports
