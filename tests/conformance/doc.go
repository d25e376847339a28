// Package conformance compares Skein with Phoenix.
//
// The files testdata/*.txt contain cases: the messages that a client sent to a real
// Phoenix application, and the messages that it received. The tests build the programs,
// start a router, a presence instance and an edge, and replay every case. The backend of
// the tests implements the recorded application. README.md describes the format.
//
//	go test ./tests/conformance -v
//
// prints the result of every rule and case. If Skein differs intentionally, the case
// contains the reason, and README.md must list it.
package conformance
