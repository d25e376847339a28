//go:build bench && linux

package bench

import (
	"io"
	"net"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/skein-mesh/skein/tests/process"
)

// tap carries the connections of edges and routers to routers. It counts on the wire, so that all
// versions are measured in the same way.
type tap struct {
	bytes      atomic.Int64 // in both directions
	registered atomic.Int64 // topics that edges have added to their interests
}

var (
	// The first id on a connection is that of the caller, in its Hello.
	callerID = regexp.MustCompile(`(edge|router)-\d`)
	// An element of Interest.add: the tag of field 5, a length, and the start of a topic. The rare
	// element that spans two frames of HTTP/2 is missed.
	addedTopic = regexp.MustCompile(`\x2a[\x06-\x10]room:`)
)

// before returns an address that leads to a router.
func (w *tap) before(t *testing.T, router string) string {
	t.Helper()
	listener, err := net.Listen("tcp", process.Addresses(t, 1)[0])
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			caller, err := listener.Accept()
			if err != nil {
				return
			}
			go w.carry(caller, router)
		}
	}()
	return listener.Addr().String()
}

func (w *tap) carry(caller net.Conn, address string) {
	defer caller.Close()
	router, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer router.Close()
	go func() {
		io.Copy(caller, io.TeeReader(router, &direction{tap: w, sender: "router"}))
		caller.Close()
	}()
	io.Copy(router, io.TeeReader(caller, &direction{tap: w}))
}

// direction counts what one side of a connection sends.
type direction struct {
	*tap
	sender string // "edge" or "router"; empty until it is known
	tail   []byte // of the previous write; shorter than a match of addedTopic
}

func (d *direction) Write(b []byte) (int, error) {
	d.bytes.Add(int64(len(b)))
	if d.sender == "router" {
		return len(b), nil
	}
	d.tail = append(d.tail, b...)
	if d.sender == "" {
		if id := callerID.FindSubmatch(d.tail); id != nil {
			d.sender = string(id[1])
		}
	}
	if d.sender == "edge" {
		d.registered.Add(int64(len(addedTopic.FindAllIndex(d.tail, -1))))
	}
	d.tail = d.tail[max(0, len(d.tail)-len("*\x06room")):]
	return len(b), nil
}
