package bench

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// event is the event name of all published messages.
const event = "bench"

// Limits of the payload size. The minimum has room for the largest numbers.
const (
	minPayload = 64
	maxPayload = 60_000
)

func topicName(i int) string { return "bench:" + strconv.Itoa(i) }

// stamp identifies a message by its publisher and sequence number, and has the time when
// it was sent.
type stamp struct {
	publisher uint32
	seq       uint32
	sent      time.Duration // since the run began
}

// appendPayload appends the JSON object of a stamp, padded to size bytes.
func appendPayload(dst []byte, s stamp, size int) []byte {
	start := len(dst)
	dst = append(dst, `{"p":`...)
	dst = strconv.AppendUint(dst, uint64(s.publisher), 10)
	dst = append(dst, `,"n":`...)
	dst = strconv.AppendUint(dst, uint64(s.seq), 10)
	dst = append(dst, `,"t":`...)
	dst = strconv.AppendInt(dst, int64(s.sent), 10)

	dst = append(dst, `,"x":"`...)
	for len(dst)-start < size-2 {
		dst = append(dst, 'x')
	}
	return append(dst, `"}`...)
}

var errStamp = errors.New("not a payload of this run")

// parsePayload reads the stamp at the start of a payload.
func parsePayload(b []byte) (stamp, error) {
	p, b, ok1 := number(b, `{"p":`)
	n, b, ok2 := number(b, `,"n":`)
	t, _, ok3 := number(b, `,"t":`)
	if !ok1 || !ok2 || !ok3 || p > 1<<32-1 || n > 1<<32-1 {
		return stamp{}, errStamp
	}
	return stamp{uint32(p), uint32(n), time.Duration(t)}, nil
}

// number parses a prefix and the digits after it.
func number(b []byte, prefix string) (v uint64, rest []byte, ok bool) {
	if len(b) <= len(prefix) || string(b[:len(prefix)]) != prefix {
		return 0, b, false
	}

	i := len(prefix)
	for ; i < len(b) && b[i]-'0' <= 9; i++ {
		v = v*10 + uint64(b[i]-'0')
	}
	return v, b[i:], i > len(prefix) && i-len(prefix) < 20
}

// broadcastHead returns the start of every broadcast of a topic, up to the payload.
// Frames with this start are handled without a JSON parser.
func broadcastHead(topic string) []byte {
	return fmt.Appendf(nil, `[null,null,%q,%q,`, topic, event)
}

// appendPush appends a push with the payload of s, in version 2 of the Phoenix protocol.
func appendPush(dst []byte, topic string, s stamp, size int) []byte {
	dst = append(dst, `["1","`...)
	dst = strconv.AppendUint(dst, uint64(s.seq), 10)
	dst = append(dst, `","`...)
	dst = append(dst, topic...)
	dst = append(dst, `","`+event+`",`...)
	return append(appendPayload(dst, s, size), ']')
}

// acceptedPush recognizes the usual reply to a push. A JSON parser would take as long as
// the server needs for the whole push.
func acceptedPush(b []byte) (seq uint64, ok bool) {
	seq, rest, ok := number(b, `["1","`)
	return seq, ok && bytes.HasSuffix(rest, []byte(`","phx_reply",{"response":{},"status":"ok"}]`))
}

// message is a decoded message of the protocol.
type message struct {
	joinRef, ref, topic, event string
	payload                    json.RawMessage
}

func decode(b []byte) (message, error) {
	var fields []json.RawMessage
	if err := json.Unmarshal(b, &fields); err != nil {
		return message{}, fmt.Errorf("message: %w", err)
	}
	if len(fields) != 5 {
		return message{}, fmt.Errorf("message: %d fields, want 5", len(fields))
	}

	var m message
	for i, to := range []*string{&m.joinRef, &m.ref, &m.topic, &m.event} {
		if err := json.Unmarshal(fields[i], to); err != nil { // null leaves it empty
			return message{}, fmt.Errorf("message: field %d: %w", i, err)
		}
	}
	m.payload = fields[4]
	return m, nil
}

// replied reports whether the status of a reply is "ok".
func replied(payload []byte) bool {
	if bytes.HasPrefix(payload, []byte(`{"status":"ok"`)) {
		return true
	}

	var reply struct {
		Status string `json:"status"`
	}
	err := json.Unmarshal(payload, &reply)
	return err == nil && reply.Status == "ok"
}
