package skeintest

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"strings"
)

// Parts of a frame's header, from RFC 6455.
const (
	finalBit   = 0x80
	opcodeBits = 0x0f
	maskBit    = 0x80
	length16   = 126
	length64   = 127

	opContinuation = 0
	opText         = 1
	opBinary       = 2
	opClose        = 8
	opPing         = 9
	opPong         = 10
)

var errBinary = errors.New("received a binary message, which skeintest does not support")

// webSocket has as much of the protocol as an edge needs. A library would become a dependency of every backend.
type webSocket struct {
	conn   io.ReadWriteCloser
	reader *bufio.Reader
}

// dial returns a [replyError] if the edge rejects the client.
func dial(ctx context.Context, socket string, login Login) (*webSocket, error) {
	address := "http" + strings.TrimPrefix(socket, "ws") + "/websocket?vsn=2.0.0&" + login.Params.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}

	maps.Copy(req.Header, login.Header)
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", "websocket")
	req.Header.Set("Sec-WebSocket-Version", "13")
	req.Header.Set("Sec-WebSocket-Key", base64.StdEncoding.EncodeToString([]byte(rand.Text()[:16])))
	if login.Token != "" {
		token := base64.RawURLEncoding.EncodeToString([]byte(login.Token))
		req.Header.Set("Sec-WebSocket-Protocol", "phoenix, base64url.bearer.phx."+token)
	}

	transport := &http.Transport{DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if conn, upgraded := resp.Body.(io.ReadWriteCloser); upgraded {
		return &webSocket{conn: conn, reader: bufio.NewReader(conn)}, nil
	}

	defer resp.Body.Close() //nolint:errcheck // it is only read
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", resp.Status, err)
	}
	return nil, reasonIn(body, resp.Status)
}

// write may be called concurrently, because it writes the frame in one call.
func (w *webSocket) write(opcode byte, data []byte) error {
	out := []byte{finalBit | opcode}
	switch size := uint64(len(data)); {
	case size < length16:
		out = append(out, maskBit|byte(size))
	case size <= math.MaxUint16:
		out = binary.BigEndian.AppendUint16(append(out, maskBit|length16), uint16(size))
	default:
		out = binary.BigEndian.AppendUint64(append(out, maskBit|length64), size)
	}

	out = append(out, 0, 0, 0, 0) // a random mask only protects proxies, and there is none
	_, err := w.conn.Write(append(out, data...))
	return err
}

// read returns the next text message.
func (w *webSocket) read() ([]byte, error) {
	var text bytes.Buffer
	for {
		first, data, err := w.readFrame()
		if err != nil {
			return nil, fmt.Errorf("the socket has closed: %w", err)
		}

		switch first & opcodeBits {
		case opText, opContinuation:
			text.Write(data)
			if first&finalBit != 0 {
				return text.Bytes(), nil
			}
		case opPing:
			_ = w.write(opPong, data) // the next read reports a broken connection
		case opBinary:
			return nil, errBinary
		case opClose:
			return nil, closeError(data)
		}
	}
}

func (w *webSocket) readFrame() (first byte, data []byte, err error) {
	var header [2]byte
	if _, err := io.ReadFull(w.reader, header[:]); err != nil {
		return 0, nil, err
	}

	var size [8]byte
	switch header[1] {
	case length16:
		_, err = io.ReadFull(w.reader, size[6:])
	case length64:
		_, err = io.ReadFull(w.reader, size[:])
	default:
		size[7] = header[1]
	}
	if err != nil {
		return 0, nil, err
	}

	data = make([]byte, binary.BigEndian.Uint64(size[:]))
	_, err = io.ReadFull(w.reader, data)
	return header[0], data, err
}

func closeError(data []byte) error {
	if len(data) < 2 {
		return errors.New("the socket has closed")
	}
	return fmt.Errorf("the socket has closed with %d %q", binary.BigEndian.Uint16(data), data[2:])
}
