package rpc

import (
	"bytes"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/skein-mesh/skein/internal/grpccall"
	"github.com/skein-mesh/skein/internal/limits"
	"github.com/skein-mesh/skein/internal/testkit"
)

// read returns a function that decodes a list with copies of one element.
func read(element string, size int) func() error {
	data := mem.BufferSlice{mem.SliceBuffer(bytes.Repeat([]byte(element), size/len(element)))}
	return func() error { return grpccall.NewCodec().Unmarshal(data, new(structpb.ListValue)) }
}

// nested returns a list that contains the list content at some depth.
func nested(content []byte, depth int) []byte {
	for range depth {
		for _, field := range []protowire.Number{6, 1} { // list of a value, values of a list
			content = protowire.AppendBytes(protowire.AppendTag(nil, field, protowire.BytesType), content)
		}
	}
	return content
}

const (
	emptyElement = "\x0a\x00"
	sentence     = "\x0a\x1d\x1a\x1bHello, how are you today?!!"
)

func TestRequestsWithTooManyElementsAreRejected(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		element string
		size    int
		wrong   string
	}{
		"the maximum":       {emptyElement, 2 * limits.Elements, ""},
		"one more":          {emptyElement, 2*limits.Elements + 2, "more than 16384"},
		"16 MiB":            {emptyElement, MaxMessageSize, "more than 16384"},
		"few long elements": {sentence, 8 * limits.Elements, ""},
		"not protobuf":      {"\xff", 4 * limits.Elements, "cannot parse"},
	} {
		err := read(c.element, c.size)()
		if (err == nil) != (c.wrong == "") || err != nil && !strings.Contains(err.Error(), c.wrong) {
			t.Errorf("%s: got %v, want %q", name, err, c.wrong)
		}
	}
}

// In the past, only the elements of the outermost list were counted, and 15 MiB became
// 800 MB.
func TestNestedElementsAreCounted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		value []byte
		wrong string
	}{
		"many elements": {nested(bytes.Repeat([]byte(emptyElement), 1<<20), 3), "more than 16384"},
		"long elements": {nested(bytes.Repeat([]byte(sentence), limits.Elements-6), 3), ""},
		"too deep":      {nested(bytes.Repeat([]byte(sentence), limits.Elements), grpccall.MaxDepth), "too deeply"},
		"not protobuf":  {nested(bytes.Repeat([]byte{0xff}, 4*limits.Elements), 3), "cannot parse"},
	} {
		err := grpccall.NewCodec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(c.value)}, new(structpb.ListValue))
		if (err == nil) != (c.wrong == "") || err != nil && !strings.Contains(err.Error(), c.wrong) {
			t.Errorf("%s: got %v, want %q", name, err, c.wrong)
		}
	}
}

// No gRPC request costs many times the CPU time of a batch of chat messages of the same
// size.
func BenchmarkRequestCost(b *testing.B) {
	const size = 2 * limits.Elements
	hostile, normal := read(emptyElement, size), read(sentence, size)
	testkit.CompareCPU(b, 25, func() { _ = hostile() }, func() { _ = normal() })
}

func TestCopiesOfLargeMessagesDoNotAccumulate(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // as if many messages were waiting
	data := mem.BufferSlice{mem.SliceBuffer(protowire.AppendBytes([]byte{3<<3 | byte(protowire.BytesType)}, make([]byte, limits.Payload)))}
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for range 8 {
		if err := grpccall.NewCodec().Unmarshal(data, new(structpb.Value)); err != nil {
			t.Fatal(err)
		}
	}
	runtime.ReadMemStats(&after)
	if after.HeapAlloc > before.HeapAlloc+3*limits.Payload {
		t.Errorf("the heap grew from %d to %d bytes", before.HeapAlloc, after.HeapAlloc)
	}
}
