package virtualredis

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
)

// command is the name of a command and its arguments.
type command []string

func readCommand(r *bufio.Reader) (command, error) {
	n, err := readLength(r)
	if err != nil {
		return nil, err
	}
	c := make(command, n)
	for i := range c {
		if n, err = readLength(r); err != nil {
			return nil, err
		}
		word := make([]byte, n+len("\r\n"))
		if _, err := io.ReadFull(r, word); err != nil {
			return nil, err
		}
		c[i] = string(word[:n])
	}
	return c, nil
}

func readLength(r *bufio.Reader) (int, error) {
	line, err := r.ReadString('\n')
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(line[1:]))
}

func (c command) subscribes() bool { return strings.HasSuffix(c[0], "SUBSCRIBE") }

// notifies reports whether other connections can have something to read after the command.
func (c command) notifies() bool {
	return slices.Contains([]string{"PUBLISH", "SPUBLISH"}, c[0])
}

// call sends commands, and returns their replies together with all pending messages of
// subscriptions. The reply to a final PING marks the end, so replies need no parser.
func call(conn net.Conn, commands ...command) ([]byte, error) {
	marker := fmt.Sprintf("end of the replies to %p", conn)
	end := fmt.Sprintf("$%d\r\n%s\r\n", len(marker), marker)
	var data []byte
	for _, c := range append(slices.Clip(commands), command{"PING", marker}) {
		data = fmt.Appendf(data, "*%d\r\n", len(c))
		for _, word := range c {
			data = fmt.Appendf(data, "$%d\r\n%s\r\n", len(word), word)
		}
	}
	if _, err := conn.Write(data); err != nil {
		return nil, err
	}
	for data = data[:0]; !bytes.HasSuffix(data, []byte(end)); {
		data = slices.Grow(data, 512)
		n, err := conn.Read(data[len(data):cap(data)])
		if err != nil {
			return nil, err
		}
		data = data[:len(data)+n]
	}
	return data[:len(data)-len(end)], nil
}
