package accept

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/net/nettest"
	"golang.org/x/sys/unix"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func listen(t *testing.T, host string) *Listener {
	l := must(New(must(net.Listen("tcp", host+":0")).(*net.TCPListener)))
	t.Cleanup(func() { l.Close() })
	return l
}

// connect returns both ends of a connection that has carried one byte.
func connect(t *testing.T, l *Listener) (*Conn, net.Conn) {
	client := must(net.Dial("tcp", l.Addr().String()))
	must(client.Write([]byte{1}))
	server := must(l.Accept()).(*Conn)
	must(server.Read(make([]byte, 1)))
	t.Cleanup(func() { client.Close(); server.Close() })
	return server, client
}

func TestConnBehavesLikeTCP(t *testing.T) {
	l := listen(t, "127.0.0.1")
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		server, client := connect(t, l)
		return server, client, func() { server.Close(); client.Close() }, nil
	})
}

func TestAddressAndOptions(t *testing.T) {
	hosts := []string{"127.0.0.1"}
	if nettest.SupportsIPv6() {
		hosts = append(hosts, "[::1]")
	}
	for _, host := range hosts {
		server, client := connect(t, listen(t, host))
		if got, want := server.RemoteAddr().String(), client.LocalAddr().String(); got != want {
			t.Errorf("the client has the address %s, want %s", got, want)
		}
		if must(unix.GetsockoptInt(server.fd, unix.IPPROTO_TCP, unix.TCP_NODELAY)) == 0 {
			t.Errorf("%s: small writes are delayed", host)
		}
	}
}

func TestDetachedSocketOutlivesItsConn(t *testing.T) {
	for _, waited := range []bool{false, true} {
		server, client := connect(t, listen(t, "127.0.0.1"))
		for waited && server.file == nil {
			server.SetReadDeadline(time.Now().Add(time.Millisecond))
			server.Read(make([]byte, 1))
		}
		socket := os.NewFile(uintptr(must(server.Detach())), "")
		if err := server.Close(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Close after Detach: %v", err)
		}
		socket.WriteString("open")
		socket.Close()
		if got := string(must(io.ReadAll(client))); got != "open" {
			t.Errorf("waited %t: got %q", waited, got)
		}
	}
}

func TestClientWithoutDataIsAcceptedAndCloseEndsAccept(t *testing.T) {
	l := listen(t, "127.0.0.1")
	defer must(net.Dial("tcp", l.Addr().String())).Close()
	must(l.Accept()).Close()
	go l.Close()
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v", err)
	}
}
