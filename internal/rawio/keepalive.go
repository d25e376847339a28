package rawio

import "net"

// SetKeepAlive configures the probes of a TCP connection, also through [Wrap] and through the wrappers that [ReadNow]
// accepts. A connection in memory has no probes, and needs none.
func SetKeepAlive(c net.Conn, config net.KeepAliveConfig) error {
	type probed interface {
		SetKeepAliveConfig(config net.KeepAliveConfig) error
	}

	switch c := c.(type) {
	case probed:
		return c.SetKeepAliveConfig(config)
	case interface{ Unwrap() net.Conn }:
		return SetKeepAlive(c.Unwrap(), config)
	}
	return nil
}
