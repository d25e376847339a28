package wsframe

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/klauspost/compress/flate"
)

// rsv1 marks the first frame of a compressed message (RFC 7692, section 6).
const rsv1 = 0x40

// DeflateMin is the minimum payload for compression, in bytes. For a shorter JSON text,
// compression costs more than it saves.
const DeflateMin = 512

// flushed is the end of deflate's output after a flush. It is not sent, because both
// sides know it (RFC 7692, section 7.2.1).
const flushed = "\x00\x00\xff\xff"

// Deflate returns the compressed variant of a text or binary frame, for connections that
// negotiated permessage-deflate without context takeover. It returns f itself for all
// other frames, and if the result would not be smaller. Compress a frame for many
// connections only once: this takes about 7 µs for a KiB, and the result can be shared
// like any frame. Deflate may be called concurrently, and keeps no memory.
func Deflate(f Frame) Frame {
	op := f.Op()
	isData := op == Text || op == Binary
	if !isData || f.Deflated() {
		return f
	}

	out := bytes.NewBuffer(make([]byte, MaxHeader, MaxHeader+len(f.Payload())/2+64))

	// With eof set to false, the output ends with a flush instead of a final block.
	err := flate.StatelessDeflate(out, f.Payload(), false, nil)
	if err != nil || !bytes.HasSuffix(out.Bytes(), []byte(flushed)) {
		return f // this never happens, because a buffer does not fail
	}

	d := seal(f.Op(), out.Bytes()[:out.Len()-len(flushed)])
	d.wire[0] |= rsv1
	if d.Len() >= f.Len() {
		return f
	}
	return d
}

// Inflater decompresses messages from clients. It belongs to one goroutine, which may use
// it for all its connections: without context takeover, messages are independent of each
// other. It uses about 45 KiB, and the size of the last decompressed message. Its zero
// value is ready.
type Inflater struct {
	source  bytes.Reader
	buffer  *bufio.Reader // of the source; flate is fast only with certain types
	reader  io.ReadCloser
	in, out []byte
}

const (
	// trailer is appended to a message so that a reader detects its end: the end of a
	// flush, and an empty final block.
	trailer = flushed + "\x01\x00\x00\xff\xff"
	// inflateKeep is the maximum size of a buffer that an inflater keeps for the next
	// message, in bytes.
	inflateKeep = 64 << 10
	// inflateStart is the initial size of the output buffer, in bytes. The buffer grows
	// with the decompressed data.
	inflateStart = 4 << 10
	// inflateWindow is the maximum amount of data that a reader has decompressed, but not
	// returned yet.
	inflateWindow = 32 << 10
)

// errWasteful is returned to the reader for compressed data that is much longer than its
// content.
var errWasteful error = &Error{CodePolicy, "compressed data is longer than its content"}

// wasteful reports whether n compressed bytes are more than a compressor produces for
// this content. Thousands of code tables without content would take 25 times the CPU time
// of a normal message.
func wasteful(n, content int) bool { return n > deflateBound(content) }

// deflateBound returns more than a compressor produces for n bytes that it cannot compress.
// The fixed codes of deflate need up to nine bits for a byte, and with the least memory,
// zlib begins a new block after 127 bytes.
func deflateBound(n int) int { return n + n>>3 + n>>6 + 256 }

// feeder passes the source to an inflater, as long as this results in output.
type feeder struct{ z *Inflater }

// Read implements io.Reader.
func (f feeder) Read(p []byte) (int, error) {
	if wasteful(len(f.z.in)-f.z.source.Len(), len(f.z.out)+inflateWindow) {
		return 0, errWasteful
	}
	return f.z.source.Read(p)
}

// inflate returns the decompressed payload of a message, which is valid until the next
// call, or an [Error]. It stops after more than limit bytes.
func (z *Inflater) inflate(payload []byte, limit int) ([]byte, error) {
	if len(payload) == 0 { // nothing was compressed
		return payload, nil
	}

	if cap(z.in) > inflateKeep {
		z.in = nil
	}
	if cap(z.out) > inflateKeep || z.out == nil {
		z.out = make([]byte, 0, inflateStart)
	}

	z.in = append(append(z.in[:0], payload...), trailer...)
	z.out = z.out[:0]
	z.source.Reset(z.in)
	if z.buffer == nil {
		z.buffer = bufio.NewReader(feeder{z})
	}
	z.buffer.Reset(feeder{z})

	for {
		z.reset()
		err := z.read(limit)
		switch {
		case err != nil:
			return nil, err
		case wasteful(len(payload), len(z.out)) && z.left() <= len(trailer):
			return nil, errWasteful
		case z.left() <= len(trailer):
			return z.out, nil
		}
		// The client marked a block as the last one of a stream. The remaining data is
		// another stream, with at least the byte that aligns an empty block.
	}
}

// left returns the length of the source that was not decompressed yet.
func (z *Inflater) left() int { return z.source.Len() + z.buffer.Buffered() }

// reset begins a new stream at the current position of the source.
func (z *Inflater) reset() {
	if r, ok := z.reader.(flate.Resetter); ok {
		if err := r.Reset(z.buffer, nil); err == nil {
			return
		}
	}
	z.reader = flate.NewReader(z.buffer)
}

// read decompresses one stream and appends it to the output.
func (z *Inflater) read(limit int) error {
	for {
		if len(z.out) == cap(z.out) {
			z.out = append(z.out, 0)[:len(z.out)] // grows the capacity, and keeps the length
		}

		n, err := z.reader.Read(z.out[len(z.out):cap(z.out)])
		z.out = z.out[:len(z.out)+n]
		switch {
		case len(z.out) > limit:
			return &Error{CodeTooBig, "message over the limit"}
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, errWasteful):
			return errWasteful
		case err != nil:
			return &Error{CodeBadPayload, "compressed data is damaged"}
		}
	}
}
