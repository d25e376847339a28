package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"syscall"
)

// Reachable returns the address at which other processes reach a server that listens on
// listen. This is advertise if it is set, and otherwise listen. If the server listens on
// all interfaces, it is the first private address of the host that is not on the bridge of a container
// engine. If there is only such a bridge, it is the address of the default route.
func Reachable(listen net.Addr, advertise string) (string, error) {
	if advertise != "" {
		host, port, err := SplitHostPort(advertise)
		if err != nil {
			return "", err
		}
		return net.JoinHostPort(host, port), nil // removes the brackets of "[10.0.0.1]:5000", which templates for IPv4 and IPv6 create
	}

	tcp, ok := listen.(*net.TCPAddr)
	if !ok || !tcp.IP.IsUnspecified() {
		return listen.String(), nil
	}

	machine, err := ReadMachine()
	if err != nil {
		return "", fmt.Errorf("cluster: find this host's address: %w", err)
	}
	if host, _ := machine.Service(context.Background(), Others{}); host.IsValid() { //nolint:forbidigo // without peers, it does not wait
		return net.JoinHostPort(host.String(), strconv.Itoa(tcp.Port)), nil
	}
	return "", errors.New("cluster: this host has no private address; set the address at which other processes reach it")
}

// SplitHostPort is [net.SplitHostPort] with an error that helps operators. An IPv6 address
// without brackets is an error, because its last part may be the port or not.
func SplitHostPort(address string) (host, port string, err error) {
	host, port, err = net.SplitHostPort(address)
	if err == nil {
		return host, port, nil
	}

	if before, after, found := strings.CutLast(address, ":"); found {
		if ip, err := netip.ParseAddr(before); err == nil && ip.Is6() {
			return "", "", fmt.Errorf("%.300q is not host:port; an IPv6 address needs brackets: [%s]:%.20s", address, ip, after)
		}
	}
	return "", "", fmt.Errorf("%.300q is not host:port", address)
}

// maxHostLen is the longest name that DNS allows.
const maxHostLen = 253

// CheckAddress reports why other hosts cannot connect to address. They receive it by
// gossip, so it must be "host:port" with an IP address or with a name that has the same
// meaning on all hosts.
func CheckAddress(address string) error {
	host, port, err := SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("address %w", err)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("address %.300q: port %.20q is not a number from 1 to 65535", address, port)
	}

	if ip, err := netip.ParseAddr(host); err == nil {
		if ip.Zone() != "" {
			return fmt.Errorf("address %.300q: the zone %q means nothing on other hosts; use an address without one", address, ip.Zone())
		}
		return nil
	}
	if host == "" || len(host) > maxHostLen || strings.ContainsFunc(host, func(r rune) bool { return !idRune(r) }) {
		return fmt.Errorf("address %.300q: %.300q is neither an IP address nor a host name", address, host)
	}
	return nil
}

// Listen opens the port of an option. If another process uses the port, the error names
// the option to change.
func Listen(ctx context.Context, option, address string) (net.Listener, error) {
	return listen(ctx, new(net.ListenConfig), option, address)
}

// ListenForClients is [Listen] with cheaper connects: it turns off Go's keepalive probes,
// which need four system calls, and Multipath TCP, whose clients then use TCP.
func ListenForClients(ctx context.Context, option, address string) (net.Listener, error) {
	config := &net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false)
	return listen(ctx, config, option, address)
}

func listen(ctx context.Context, config *net.ListenConfig, option, address string) (net.Listener, error) {
	listener, err := config.Listen(ctx, "tcp", address)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		const text = "port %s is in use; stop the process that uses it, or choose another port with --%s HOST:PORT"
		return nil, fmt.Errorf(text+"%.0w", address, option, err) // wraps the cause without repeating it
	case err != nil:
		return nil, fmt.Errorf("%s: %w", option, err)
	}
	return listener, nil
}
