package grpccall

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/limits"
)

// wire is the stream below a gRPC call. The API of grpc-go reveals the size of a request only after
// reading all of it, so this package needs these methods of its transport. If an update removes
// one, the tests fail.
type wire interface {
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
	RecvCompress() string
}

// receive reads and decodes the only request of a call, and claims its memory from the budget; see intake.go. A program
// that imports Skein can select a later grpc-go without a [wire]. receive then reads with uncounted, without a claim.
func (c *Claim) receive(ctx context.Context, codec encoding.CodecV2, req any, uncounted func(any) error) error {
	w, ok := grpc.ServerTransportStreamFromContext(ctx).(wire)
	if !ok {
		return uncounted(req)
	}

	data, err := c.readMessage(ctx, w)
	if err == nil {
		err = c.decode(ctx, codec, data, req)
	}

	switch _, hasStatus := status.FromError(err); {
	case hasStatus:
		return err
	case ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return status.Error(codes.InvalidArgument, "the request ends too early")
	}
	return status.Errorf(codes.InvalidArgument, "%.200s", err)
}

// decode frees data, and then claims the memory for the items of the request.
func (c *Claim) decode(ctx context.Context, codec encoding.CodecV2, data mem.BufferSlice, req any) error {
	size := data.Len()
	err := codec.Unmarshal(data, req)
	data.Free()
	if err != nil {
		return err
	}
	return c.CoverLists(ctx, req, size)
}

func (c *Claim) readMessage(ctx context.Context, w wire) (mem.BufferSlice, error) {
	header := make([]byte, 5) // the flag for compression, and the size in four bytes
	if err := w.ReadMessageHeader(header); err != nil {
		return nil, err
	}

	compressed, size := header[0] != 0, int64(binary.BigEndian.Uint32(header[1:]))
	if size > limits.Request {
		discard(ctx)
		return nil, tooLarge(ctx, "grpc: received message larger than max (%d vs. %d)", size, limits.Request)
	}

	var buffered int64 // what gRPC holds of the request while Grow waits
	if c.Of != nil {
		buffered = min(size, c.Of.window)
	}
	if err := c.Grow(ctx, size, buffered); err != nil {
		discard(ctx)
		return nil, err
	}

	data, err := c.await(w, int(size))
	if err != nil || !compressed {
		return data, err
	}
	defer data.Free()
	return c.inflate(ctx, data, encoding.GetCompressor(w.RecvCompress()))
}

// tooLarge returns the error that gRPC prescribes for a request above the limit. An overloaded server has the same
// code, so a negative pushback tells clients with a retry policy that another attempt would fail too.
func tooLarge(ctx context.Context, format string, args ...any) error {
	_ = grpc.SetTrailer(ctx, metadata.Pairs("grpc-retry-pushback-ms", "-1")) // fails only after the call has ended
	return status.Errorf(codes.ResourceExhausted, format, args...)
}

// discard reads and drops a request before its rejection, which takes no memory. gRPC resets a stream that ends
// during its request, and HAProxy and Envoy can then pass on the reset instead of the status. discard leaves half of
// the call's time for the status. The calls of unauthenticated callers have a short deadline, which bounds this work.
func discard(ctx context.Context) {
	w, ok := grpc.ServerTransportStreamFromContext(ctx).(wire)
	if !ok {
		return
	}

	patience := ReadPatience
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}

	done := make(chan struct{})
	go func() { // ends with the call at the latest
		defer close(done)
		for {
			data, err := w.Read(small)
			if err != nil { // at the end of the request, too
				return
			}
			data.Free()
		}
	}()

	select {
	case <-done:
	case <-time.After(patience):
	}
}

// await is [readLast], but fails for a slow sender while other requests wait for the memory that c has claimed.
func (c *Claim) await(w wire, size int) (mem.BufferSlice, error) {
	if c.room == nil {
		return readLast(w, size)
	}

	var data mem.BufferSlice
	done := make(chan error, 1)
	go func() { // ends with the call at the latest
		var err error
		data, err = readLast(w, size)
		done <- err
	}()

	for {
		select {
		case err := <-done:
			return data, err
		case <-time.After(ReadPatience):
			if c.room.waiting.Load() > 0 {
				return nil, status.Errorf(codes.DeadlineExceeded, "the request did not arrive within %s", ReadPatience)
			}
		}
	}
}

// readLast reads the rest of a message, and the end of the stream.
func readLast(w wire, size int) (mem.BufferSlice, error) {
	data, err := w.Read(size)
	if err != nil {
		return nil, err
	}

	err = w.ReadMessageHeader(make([]byte, 1))
	switch {
	case errors.Is(err, io.EOF):
		return data, nil
	case err == nil:
		err = errors.New("this method takes only one request")
	}
	data.Free()
	return nil, err
}

func (c *Claim) inflate(ctx context.Context, data mem.BufferSlice, compressor encoding.Compressor) (mem.BufferSlice, error) {
	if compressor == nil {
		return nil, errors.New("the request is compressed, but has no grpc-encoding")
	}

	packed := data.Reader()
	defer packed.Close() //nolint:errcheck // it only frees memory
	r, err := compressor.Decompress(packed)
	if err != nil {
		return nil, err
	}
	if pooled, ok := r.(io.Closer); ok {
		defer pooled.Close() //nolint:errcheck // the same
	}

	grow := func(size, buffered int64) error { return c.Grow(ctx, size, buffered+int64(data.Len())) }
	plain, err := ReadBody(r, limits.Request, -1, grow)
	if errors.Is(err, ErrTooLarge) {
		return nil, tooLarge(ctx, "grpc: received message after decompression larger than max %d", limits.Request)
	}
	return mem.BufferSlice{mem.SliceBuffer(plain)}, err
}
