package latest

import (
	"encoding/binary"
	"testing"

	"pgregory.net/rapid"

	"github.com/skein-mesh/skein/pkg/wsframe"
)

type counts struct{ replaced, dropped int }

func (c *counts) Replaced() { c.replaced++ }
func (c *counts) Dropped()  { c.dropped++ }

// numbered returns a value whose frame has its key and a number, in about size bytes.
func numbered(o Owner, key uint64, n, size int) Value {
	payload := make([]byte, max(size, 16))
	binary.BigEndian.PutUint64(payload, key)
	binary.BigEndian.PutUint64(payload[8:], uint64(n))
	return Value{Key: key, Owner: o, Frame: wsframe.New(wsframe.Binary, payload)}
}

func numberOf(f wsframe.Frame) (key uint64, n int) {
	return binary.BigEndian.Uint64(f.Payload()), int(binary.BigEndian.Uint64(f.Payload()[8:]))
}

func TestQueueKeepsOrderAndLimitAndAccountsForEachValue(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q Queue
		owners, limit := [2]*counts{{}, {}}, rapid.IntRange(1, 3000).Draw(t, "limit")
		added, gone := 0, 0
		newest, popped := map[uint64]int{}, map[uint64]int{}
		pop := func() {
			key, n := numberOf(q.Pop().Frame)
			if n <= popped[key] {
				t.Fatalf("value %d of key %d follows %d", n, key, popped[key])
			}
			popped[key] = n
			gone++
		}
		for _, step := range rapid.SliceOfN(rapid.Uint64Range(1, 12), 0, 200).Draw(t, "steps") {
			switch {
			case step <= 8:
				added++
				newest[step] = added
				q.Add(numbered(owners[step%2], step, added, 16*int(step)), limit)
			case step == 9:
				q.Replace()
			case step == 10:
				gone += q.Len()
				q.Forget(owners[0])
				gone -= q.Len()
				for key := uint64(2); key <= 8; key += 2 {
					newest[key], popped[key] = added, added
				}
			case q.Len() > 0:
				pop()
			}
			if q.Cost() > limit && q.Len() > 1 {
				t.Fatalf("%d values have %d bytes", q.Len(), q.Cost())
			}
		}
		for q.Len() > 0 {
			pop()
		}
		dropped := owners[0].dropped + owners[1].dropped
		if sum := gone + dropped + owners[0].replaced + owners[1].replaced; sum != added || q.Cost() != 0 || cap(q.values) > 0 {
			t.Fatalf("%d of %d values are accounted for, and %d bytes remain", sum, added, q.Cost())
		}
		for key, n := range newest {
			if dropped == 0 && popped[key] != n {
				t.Fatalf("key %d ends with %d instead of %d", key, popped[key], n)
			}
		}
	})
}
