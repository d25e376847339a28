package rawio

import (
	"errors"
	"net"
	"testing"

	"golang.org/x/net/nettest"
)

func pipe() (near, far net.Conn, stop func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, nil, err
	}
	defer l.Close()
	if near, err = net.Dial("tcp", l.Addr().String()); err == nil {
		far, err = l.Accept()
	}
	return Wrap(near), Wrap(far), func() { near.Close(); far.Close() }, err
}

func TestWrappedConnBehavesLikeTCP(t *testing.T) { nettest.TestConn(t, pipe) }

func TestClosedConnHasTheErrorOfPackageNet(t *testing.T) {
	near, _, stop, err := pipe()
	if err != nil {
		t.Fatal(err)
	}
	stop()
	_, err = near.Read(make([]byte, 1))
	if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "read" || !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %#v", err)
	}
}
