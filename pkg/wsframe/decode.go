package wsframe

import (
	"encoding/binary"
	"slices"
	"unicode/utf8"
)

// Limits are the maximum sizes of a client's frames and messages, in bytes. They are
// checked with the header, before memory is allocated for the payload.
type Limits struct {
	Frame   int // one frame with its header and mask, as Phoenix on Bandit counts it
	Message int // payload of one message, over all of its fragments and inflated
}

// wire returns the maximum size of a message on the wire.
func (l Limits) wire(deflated bool) int {
	if !deflated {
		return l.Message
	}
	return deflateBound(l.Message)
}

// Error is a client's violation of RFC 6455 or of [Limits]. The connection must be closed
// with Code.
type Error struct {
	Code   Code
	Reason string
}

// Error returns the reason.
func (e *Error) Error() string { return "wsframe: " + e.Reason }

// Message is a complete data message or one control frame. A Message with Op
// [Continuation] is a fragment of an incomplete message; it only shows that the client is
// active.
type Message struct {
	Op      Opcode
	Payload []byte
}

// Decoder converts the bytes from a client into messages. It accepts data of any length,
// and stores only incomplete frames and messages, so that an idle decoder uses no memory.
// The zero value is ready. Do not use a decoder after an error.
type Decoder struct {
	kept *progress // nil between messages
}

// progress is the received part of a frame and a message.
type progress struct {
	partial  []byte // a frame that is not complete yet
	message  []byte // payload so far of a fragmented message
	op       Opcode // of that message, Continuation if there is none
	deflated bool   // that message is compressed
}

// Next decodes the next frame in data, which it unmasks in place, and returns the
// remaining data. If the frame is incomplete, Next stores all of data and returns ok
// false; call it again with later bytes. The payload is valid until data is overwritten,
// Next is called again, or z is used again. z decompresses messages. It is nil if
// compression was not negotiated; then compressed messages are an [Error].
func (d *Decoder) Next(data []byte, limits Limits, z *Inflater) (m Message, rest []byte, ok bool, err error) {
	if d.kept != nil {
		m, rest, ok, err = d.kept.next(data, limits, z)
		if d.kept.idle() {
			d.kept = nil
		}
		return m, rest, ok, err
	}

	// Most frames arrive whole, so the state moves to the heap only if something remains.
	var p progress
	m, rest, ok, err = p.next(data, limits, z)
	if !p.idle() {
		d.kept = new(p)
	}
	return m, rest, ok, err
}

func (d *progress) idle() bool { return len(d.partial) == 0 && d.op == Continuation }

func (d *progress) next(data []byte, limits Limits, z *Inflater) (m Message, rest []byte, ok bool, err error) {
	frame, rest, h, err := d.frame(data, limits, z != nil)
	if err != nil || frame == nil {
		return Message{}, nil, false, err
	}

	payload := frame[h.len:]
	unmask(payload, [maskLen]byte(frame[h.len-maskLen:]))
	m, err = d.accept(h, payload, limits, z)
	return m, rest, err == nil, err
}

// frame returns the next frame from the stored bytes and data. If it is incomplete, frame
// stores data.
func (d *progress) frame(data []byte, limits Limits, deflate bool) (frame, rest []byte, h header, err error) {
	if len(d.partial) == 0 {
		h, err = d.header(data, limits, deflate)
		if err != nil {
			return nil, nil, h, err
		}
		if h.len == 0 || len(data) < h.total() {
			d.keep(data, h)
			return nil, nil, h, nil
		}
		return data[:h.total()], data[h.total():], h, nil
	}

	// The header is completed first, because only it tells how much of data belongs to this frame.
	for {
		h, err = d.header(d.partial, limits, deflate)
		if err != nil {
			return nil, nil, h, err
		}

		want := headerWant(d.partial)
		if h.len > 0 {
			want = h.total()
		}
		n := min(want-len(d.partial), len(data))
		d.keep(data[:n], h)
		data = data[n:]

		switch {
		case len(d.partial) < want:
			return nil, nil, h, nil
		case h.len > 0:
			frame, d.partial = d.partial, nil
			return frame, data, h, nil
		}
	}
}

// smallFrame is the size up to which the buffer for a whole frame is allocated
// immediately.
const smallFrame = 4 << 10

// keep appends data to the incomplete frame. A large buffer grows with the received data,
// not with the length in the header.
func (d *progress) keep(data []byte, h header) {
	need := len(d.partial) + len(data)
	if need > cap(d.partial) {
		size := max(need, 2*cap(d.partial), 16)
		if h.len > 0 {
			size = max(need, min(h.total(), max(size, smallFrame)))
		}
		d.partial = slices.Grow(d.partial, size-len(d.partial))
	}
	d.partial = append(d.partial, data...)
}

// accept processes a complete frame.
func (d *progress) accept(h header, payload []byte, limits Limits, z *Inflater) (Message, error) {
	if h.op.IsControl() {
		return Message{Op: h.op, Payload: payload}, nil
	}

	op, deflated := h.op, h.deflated
	if h.op == Continuation {
		op, deflated = d.op, d.deflated
	}
	if len(d.message)+len(payload) > limits.wire(deflated) {
		return Message{}, &Error{CodeTooBig, "message over the limit"}
	}

	if !h.final {
		d.message = append(d.message, payload...)
		d.op = op
		d.deflated = deflated
		return Message{Op: Continuation}, nil
	}
	if h.op == Continuation {
		payload, d.message = append(d.message, payload...), nil
		d.op, d.deflated = Continuation, false
	}

	if deflated {
		var err error
		payload, err = z.inflate(payload, limits.Message)
		if err != nil {
			return Message{}, err
		}
	}
	if op == Text && !utf8.Valid(payload) {
		return Message{}, &Error{CodeBadPayload, "text is not UTF-8"}
	}
	return Message{Op: op, Payload: payload}, nil
}

const maskLen = 4

// header is the header of a client's frame. len is zero while it is incomplete.
// The first byte has the bit FIN (0x80), three reserved bits (0x70) and the opcode (0x0f). The second byte has the bit
// MASK (0x80) and the length of the payload (0x7f). The lengths 126 and 127 mean that the real length follows in 2 or 8
// bytes. The mask comes last; see RFC 6455, section 5.2.
type header struct {
	op       Opcode
	final    bool
	deflated bool
	len      int // with the mask
	payload  int
}

func (h header) total() int { return h.len + h.payload }

// headerWant returns the length of a frame's header. If b has fewer than two bytes, it returns 2, because the second
// byte determines that length.
func headerWant(b []byte) int {
	if len(b) < 2 {
		return 2
	}
	switch b[1] & 0x7f {
	case 126:
		return 4 + maskLen
	case 127:
		return 10 + maskLen
	default:
		return 2 + maskLen
	}
}

// header parses the header at the start of b. It returns an error as soon as the received
// bytes violate the protocol or the limits.
func (d *progress) header(b []byte, limits Limits, deflate bool) (header, error) {
	if len(b) < 2 {
		return header{}, nil
	}

	h := header{op: Opcode(b[0] & 0x0f), final: b[0]&0x80 != 0}
	beginsMessage := h.op == Text || h.op == Binary
	h.deflated = deflate && b[0]&rsv1 != 0 && beginsMessage
	if err := d.check(h, b); err != nil {
		return header{}, err
	}

	want := headerWant(b)
	if len(b) < want {
		return header{}, nil
	}

	size := uint64(b[1] & 0x7f)
	switch size {
	case 126:
		size = uint64(binary.BigEndian.Uint16(b[2:]))
	case 127:
		size = binary.BigEndian.Uint64(b[2:])
	}

	if size>>63 != 0 {
		return header{}, &Error{CodeProtocol, "length with its highest bit set"}
	}
	if size > uint64(max(limits.Frame, 0)) || want+int(size) > limits.Frame {
		return header{}, &Error{CodeTooBig, "frame over the limit"}
	}

	h.len, h.payload = want, int(size)
	return h, nil
}

// check checks the first two bytes of a frame.
func (d *progress) check(h header, b []byte) error {
	reserved := b[0] & 0x70
	if h.deflated {
		reserved &^= rsv1
	}
	switch {
	case reserved != 0:
		return &Error{CodeProtocol, "reserved bit set"}
	case b[1]&0x80 == 0:
		return &Error{CodeProtocol, "frame is not masked"}
	case h.op.IsControl() && b[1]&0x7f > MaxControl:
		return &Error{CodeProtocol, "control frame over 125 bytes"}
	case h.op.IsControl() && !h.final:
		return &Error{CodeProtocol, "fragmented control frame"}
	}

	switch h.op {
	case Close, Ping, Pong:
	case Continuation:
		if d.op == Continuation {
			return &Error{CodeProtocol, "continuation of nothing"}
		}
	case Text, Binary:
		if d.op != Continuation {
			return &Error{CodeProtocol, "new message inside a fragmented one"}
		}
	default:
		return &Error{CodeProtocol, "reserved opcode"}
	}
	return nil
}

// unmask XORs b with the key, eight bytes at a time.
func unmask(b []byte, key [maskLen]byte) {
	k := uint64(binary.LittleEndian.Uint32(key[:]))
	k |= k << 32

	for len(b) >= 32 {
		binary.LittleEndian.PutUint64(b, binary.LittleEndian.Uint64(b)^k)
		binary.LittleEndian.PutUint64(b[8:], binary.LittleEndian.Uint64(b[8:])^k)
		binary.LittleEndian.PutUint64(b[16:], binary.LittleEndian.Uint64(b[16:])^k)
		binary.LittleEndian.PutUint64(b[24:], binary.LittleEndian.Uint64(b[24:])^k)
		b = b[32:]
	}
	for len(b) >= 8 {
		binary.LittleEndian.PutUint64(b, binary.LittleEndian.Uint64(b)^k)
		b = b[8:]
	}
	for i := range b {
		b[i] ^= key[i&3]
	}
}
