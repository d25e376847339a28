//go:build e2e

package ports

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// listening returns the sockets on which a process accepts connections or datagrams, such as "TCP 127.0.0.1:4000".
func listening(t *testing.T, pid int) []string {
	t.Helper()
	descriptors, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	if err != nil || len(descriptors) == 0 {
		t.Fatalf("process %d has no descriptors: %v", pid, err)
	}
	own := map[string]bool{}
	for _, descriptor := range descriptors {
		target, _ := os.Readlink(descriptor) // a connection may have closed meanwhile
		own[target] = true
	}

	const listens, unconnected = "0A", "07" // states in the kernel's tables
	var sockets []string
	for table, state := range map[string]string{"tcp": listens, "tcp6": listens, "udp": unconnected, "udp6": unconnected} {
		text, err := os.ReadFile("/proc/net/" + table)
		if err != nil && !os.IsNotExist(err) { // a kernel can lack IPv6
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if fields[3] == state && own["socket:["+fields[9]+"]"] {
				sockets = append(sockets, strings.ToUpper(table[:3])+" "+address(t, fields[1]))
			}
		}
	}
	slices.Sort(sockets)
	return slices.Compact(sockets) // the loops of an edge can share a port
}

// address decodes an address of /proc/net, which consists of 32-bit words in the machine's order, and a port.
func address(t *testing.T, text string) string {
	t.Helper()
	number := func(digits string, bits int) uint64 {
		n, err := strconv.ParseUint(digits, 16, bits)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}

	words, port, _ := strings.Cut(text, ":")
	var bytes []byte
	for word := range slices.Chunk([]byte(words), 8) {
		bytes = binary.NativeEndian.AppendUint32(bytes, uint32(number(string(word), 32)))
	}
	ip, _ := netip.AddrFromSlice(bytes)
	return netip.AddrPortFrom(ip, uint16(number(port, 16))).String()
}
