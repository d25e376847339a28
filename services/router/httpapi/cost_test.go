package httpapi

import (
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/testkit"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// A hostile request must not need much more CPU time than a normal one of the same size.
func BenchmarkRequestCost(b *testing.B) {
	const size = 16 << 10
	read := func(before, part, after string) func() {
		text := []byte(before + strings.Repeat(part, size/len(part)) + after)
		return func() {
			_ = unmarshal(text, new(routerv1.PublishBatchRequest))
		}
	}
	const message = `{"topic":"room:1","event":"new_msg","payload":{"text":"Hello, how are you today?"}}`
	normal := read(`{"messages":[`, message+`,`, message+`]}`)
	for name, hostile := range map[string]func(){
		"empty messages":             read(`{"messages":[`, `{},`, `{}]}`),
		"numbers between two floats": read(`{"messages":[{"payload":[`, `1.234500000000000069278177e+300,`, `1]}]}`),
		"nested payloads":            read(`{"messages":[{"payload":`, `{"payload":`, `1`),
		"unknown members":            read(`{`, `"a":0,`, `"messages":[]}`),
		"escapes":                    read(`{"messages":[{"topic":"`, `\u0061`, `"}]}`),
	} {
		b.Run(name, func(b *testing.B) { testkit.CompareCPU(b, 25, hostile, normal) })
	}
}
