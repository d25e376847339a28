package longpoll

import (
	"fmt"
	"slices"
	"testing"
)

func TestRepeatedPollsLoseNothing(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, e *edge) {
		current, c := e.open()
		var got, want []string
		// After each new message, a response arrives (a), or is lost (l).
		for i, step := range "aalallaaalllaa" {
			want = append(want, fmt.Sprintf("[%d]", i))
			c.send(want[i])
			switch step {
			case 'a':
				a := e.get(current)
				current, got = a.Token, append(got, a.Messages...)
			case 'l':
				e.get(current)
			}
		}
		if got = append(got, e.get(current).Messages...); !slices.Equal(got, want) {
			t.Errorf("got %v", got)
		}
		e.post(current, "[]").want(t, 0, `{"status":200}`)
	})
}
