package socket

import (
	"os"
	"testing"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

func TestSocketThatReceivesMoreThanOthersCatchesUp(t *testing.T) {
	fastClient, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer fastClient.Close()
	for long, behind := range map[int]bool{1: false, 5: true} {
		s := New(Options{})
		l := &loop{flusher: newFlusher(s)}
		conns := make([]nativeConn, 8)
		for i := range conns {
			c := &conns[i]
			c.loop, c.fd, c.driver, c.mount = l, int32(fastClient.Fd()), c, &mount{server: s}
			for range map[bool]int{true: 1000, false: 1}[i < long] {
				c.Send(wsframe.New(wsframe.Binary, make([]byte, 1000)))
			}
		}
		l.flusher.take()
		l.flusher.round()
		if s.Behind() != behind || conns[0].HasRoom() == behind {
			t.Errorf("%d long outboxes: behind is %t, and the first has %d bytes", long, s.Behind(), conns[0].out.Cost())
		}
	}
}
