package socket

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/pires/go-proxyproto"
)

// Limits for the size of PROXY protocol headers. maxProxyLine is from the
// specification. A header above maxProxyHeader contains data that an edge does not use.
const (
	maxProxyLine   = 107 // version 1
	proxyPrefix    = 16  // up to and including the length field
	maxProxyHeader = 4<<10 + proxyPrefix
)

var (
	errNoProxy      = errors.New("PROXY protocol: header is missing; configure the load balancer to send it (HAProxy: send-proxy-v2)")
	errProxyTooLong = errors.New("PROXY protocol: header is too long")
)

// trusted reports whether the peer is a load balancer from [Options.Balancers].
func (o Options) trusted(peer net.Addr) bool {
	addr := addrPort(peer).Addr()
	return slices.ContainsFunc(o.Balancers, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// rejectConn closes a connection before its first request.
func (s *Server) rejectConn(conn net.Conn, why refused, detail string) {
	if s.draining.Load() {
		why = refusedDraining
	}
	s.record(why, conn.RemoteAddr(), detail)
	_ = conn.Close() // fails if it is already closed
}

// Limits for connections from untrusted addresses, which count toward no budget.
const (
	untrustedTime = time.Second
	maxUntrusted  = 8
)

// rejectUntrusted closes a connection that does not come from a load balancer. It first waits
// briefly for a byte, because a health check that only connects is no client.
func (s *Server) rejectUntrusted(conn net.Conn) {
	waiting := s.untrusted.Add(1)
	if waiting > maxUntrusted {
		s.untrusted.Add(-1)
		s.rejectConn(conn, refusedPeer, "")
		return
	}

	s.serving.Go(func() {
		defer s.untrusted.Add(-1)
		err := conn.SetReadDeadline(time.Now().Add(untrustedTime))
		if err == nil {
			_, err = conn.Read(make([]byte, 1))
		}

		if hungUp(err) {
			_ = conn.Close() // the peer has closed it
			return
		}
		s.rejectConn(conn, refusedPeer, "")
	})
}

// hungUp reports whether the peer has closed the connection. HAProxy resets those of its health checks.
func hungUp(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) }

// checkProxyHeader reads the PROXY protocol header within [Limits.Handshake]. It
// reports whether the connection is still open.
func (s *Server) checkProxyHeader(g *acceptedConn) bool {
	if len(s.opts.Balancers) == 0 {
		return true
	}

	err := g.SetReadDeadline(g.due)
	if err == nil {
		err = g.readProxyHeader()
	}

	if errors.Is(err, io.EOF) { // a load balancer's health check, which only connects
		_ = g.Close()
		return false
	}
	if err != nil {
		s.rejectConn(g, refusedProxy, err.Error())
	}
	return err == nil
}

// readProxyHeader sets the client's address from the header and keeps the data after
// it. It returns io.EOF if the peer sent nothing.
func (g *acceptedConn) readProxyHeader() error {
	header, rest, err := readProxyHeader(g.raw)
	if err != nil {
		return err
	}

	if g.tls != nil {
		g.tls.Unread(rest)
	} else {
		g.unread = rest
	}

	// Without a client IP address in the header, the address of the load balancer is
	// used. This happens for its own connections (LOCAL) and for clients behind a Unix
	// socket.
	if header.Command.IsProxy() {
		switch source := header.SourceAddr.(type) {
		case *net.TCPAddr:
			g.remote = source
		case *net.UDPAddr: // the client uses QUIC
			g.remote = &net.TCPAddr{IP: source.IP, Port: source.Port}
		}
	}
	return nil
}

// readProxyHeader reads one header of version 1 or 2 and returns the data after it. It
// accepts headers that arrive in several pieces. The reader of package proxyproto
// rejects these.
func readProxyHeader(r io.Reader) (header *proxyproto.Header, rest []byte, err error) {
	buf := make([]byte, 0, 256)
	for {
		size, err := proxyHeaderSize(buf)
		if err != nil {
			return nil, nil, err
		}
		if size > 0 && size <= len(buf) {
			header, err := proxyproto.Read(bufio.NewReader(bytes.NewReader(buf[:size])))
			return header, buf[size:], err
		}

		buf = slices.Grow(buf, 1)
		n, err := r.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		switch {
		case n > 0 || err == nil:
		case len(buf) == 0 && hungUp(err):
			return nil, nil, io.EOF
		default:
			return nil, nil, fmt.Errorf("PROXY protocol: connection ended after %d bytes of the header: %w", len(buf), noEOF(err))
		}
	}
}

// proxyHeaderSize returns the size of the header at the start of b, or 0 if b is too
// short to contain the size.
func proxyHeaderSize(b []byte) (int, error) {
	line := append(slices.Clone(proxyproto.SIGV1), ' ')
	switch {
	case bytes.HasPrefix(b, proxyproto.SIGV2):
		if len(b) < proxyPrefix {
			return 0, nil
		}
		size := proxyPrefix + int(binary.BigEndian.Uint16(b[proxyPrefix-2:]))
		if size > maxProxyHeader {
			return 0, errProxyTooLong
		}
		return size, nil
	case bytes.HasPrefix(b, line):
		end := bytes.IndexByte(b[:min(len(b), maxProxyLine)], '\n')
		if end < 0 && len(b) >= maxProxyLine {
			return 0, errProxyTooLong
		}
		return end + 1, nil // This is 0 while the newline is missing.
	case bytes.HasPrefix(proxyproto.SIGV2, b), bytes.HasPrefix(line, b):
		return 0, nil
	}
	return 0, errNoProxy
}

// noEOF replaces io.EOF, which means that the peer sent nothing.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
