// Package monitor shows operators what an edge does for its clients: in spans, in descriptions of connections, and
// in findings for skein doctor.
package monitor
