//go:build e2e

package handlers

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// roundTrip is the delay of a distant link. It is also the time for which a request can cross a server's close.
const roundTrip = 200 * time.Millisecond

// listen passes each connection of a new address to serve, and closes it afterwards.
func listen(t *testing.T, serve func(*net.TCPConn)) (address string) {
	address = process.Addresses(t, 1)[0]
	listener, err := net.Listen("tcp", address)
	must(t, err)
	t.Cleanup(func() { listener.Close() })

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				serve(conn.(*net.TCPConn))
			}()
		}
	}()
	return address
}

// distant returns an address that leads to another one with a delay. The first bytes also wait for the round trip of
// TCP's handshake.
func distant(t *testing.T, to string) string {
	return listen(t, func(near *net.TCPConn) {
		far, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		defer far.Close()

		opened := time.Now().Add(roundTrip)
		var directions sync.WaitGroup
		directions.Go(func() { delay(near, far.(*net.TCPConn), opened) })
		directions.Go(func() { delay(far.(*net.TCPConn), near, opened) })
		directions.Wait()
	})
}

// delay copies one direction of a connection, including its end.
func delay(from, to *net.TCPConn, opened time.Time) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 64)
	go func() {
		defer close(packets)
		for ended := false; !ended; {
			data := make([]byte, 4096)
			n, err := from.Read(data)
			packets <- packet{data[:n], time.Now().Add(max(time.Until(opened), 0) + roundTrip/2)}
			ended = err != nil
		}
	}()

	for p := range packets {
		<-time.After(time.Until(p.due))
		to.Write(p.data) // after an error, the other direction reports the end
	}
	to.CloseWrite()
}
