// Package clients runs the conformance suite for the clients of this repository. README.md
// describes the suite, and how to run it against another client.
package clients
