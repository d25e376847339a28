package bench

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

// maxFrame is the maximum size of a received frame.
const maxFrame = 16 << 20

var (
	errFragmented = errors.New("fragmented frame")
	errReserved   = errors.New("masked, or reserved bits set")
	errHuge       = errors.New("frame over 16 MiB")
)

// frame is one frame from a server. Its payload points into the read buffer.
type frame struct {
	op      wsframe.Opcode
	payload []byte
}

// next returns the first frame of b and its size. The size is 0 if the frame is not
// complete.
func next(b []byte) (f frame, size int, err error) {
	if len(b) < 2 {
		return f, 0, nil
	}

	reservedBits := b[0]&0x70 != 0
	masked := b[1]&0x80 != 0
	continued := b[0]&0x80 == 0
	continuation := b[0]&0x0f == 0
	switch {
	case reservedBits || masked:
		return f, 0, errReserved
	case continued || continuation:
		return f, 0, errFragmented
	}

	length, head := uint64(b[1]), 2
	switch {
	case length == 126 && len(b) >= 4:
		length, head = uint64(binary.BigEndian.Uint16(b[2:])), 4
	case length == 127 && len(b) >= 10:
		length, head = binary.BigEndian.Uint64(b[2:]), 10
	case length >= 126: // the extended length is incomplete
		return f, 0, nil
	}
	if length > maxFrame {
		return f, 0, errHuge
	}

	size = head + int(length)
	if len(b) < size {
		return f, 0, nil
	}
	return frame{wsframe.Opcode(b[0] & 0x0f), b[head:size]}, size, nil
}

// appendFrame appends one frame of a client, masked with a new key.
func appendFrame(dst []byte, op wsframe.Opcode, payload []byte) []byte {
	var key [4]byte
	binary.LittleEndian.PutUint32(key[:], rand.Uint32())
	return wsframe.AppendClient(dst, op, true, key, payload)
}
