package handover

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

const largeBytes = 64 << 10

var largeEvent = strings.Repeat("x", largeBytes-overhead-8) // two fields with a tag and a length of 3 bytes

// fill calls add with responses of largeBytes, until it has a number of bytes or fails.
func fill(bytes int, add func(*routerv1.SubscribeResponse) error) (err error) {
	for ; bytes > 0 && err == nil; bytes -= largeBytes {
		kind := &routerv1.SubscribeResponse_Message{Message: &routerv1.Message{Event: largeEvent}}
		err = add(&routerv1.SubscribeResponse{Kind: kind})
	}
	return err
}

func TestSlowSubscribersShareTheMemoryOfMoves(t *testing.T) {
	const queueBytes, slow = 8 << 20, 12
	m := newMemory(queueBytes)
	move := func(bytes int) (*backlog, error) {
		b := newBacklog(m)
		b.hurry()
		return b, fill(bytes, b.add)
	}
	var moved []*backlog
	for range slow {
		switch b, err := move(queueBytes); {
		case err == nil:
			moved = append(moved, b)
		case errors.Is(err, errTooLarge):
			if b.release(); len(b.items) != aheadBytes/largeBytes {
				t.Fatalf("a failed move leaves %d responses, want %d bytes", len(b.items), aheadBytes)
			}
		default:
			t.Fatal(err)
		}
	}
	if want := 8; len(moved) != want {
		t.Errorf("%d of %d full queues have moved, want %d", len(moved), slow, want)
	}
	b, err := move(4 * aheadBytes)
	if err != nil {
		t.Errorf("a subscriber within its share: got %v, want no error", err)
	}
	for _, b := range append(moved, b) {
		b.release()
	}
	if used, backlogs := m.used.Load(), m.backlogs.Load(); used != 0 || backlogs != 0 {
		t.Errorf("at the end: got %d bytes in %d backlogs, want none", used, backlogs)
	}
}

// sendAll lets a new backlog send a number of bytes.
func sendAll(t *testing.T, m *memory, bytes, keep int) (b *backlog, reader int) {
	t.Helper()
	b = newBacklog(m)
	reader, _ = b.attach(0)
	err := fill(bytes, func(r *routerv1.SubscribeResponse) error {
		added := b.add(r)
		_, taken := b.take(reader, retention{bytes: keep}, nil)
		return errors.Join(added, taken)
	})
	if err != nil {
		t.Fatal(err)
	}
	return b, reader
}

func TestQuietStreamGivesUpWhatExceedsItsShare(t *testing.T) {
	b, reader := sendAll(t, newMemory(0), keptBytes, keptBytes)
	if r, err := b.take(reader, retention{bytes: keptBytes / 4}, nil); r != nil || err != nil || b.sentBytes != keptBytes/4 {
		t.Errorf("got %v and %v, and it keeps %d bytes; want nothing, and %d", r, err, b.sentBytes, keptBytes/4)
	}
}

func TestRelaysShareTheMemoryForSentResponses(t *testing.T) {
	const queueBytes, relays = 8 << 20, 30
	m := newMemory(queueBytes)
	m.backlogs.Add(relays) // they exist before any of them sends
	for range relays {
		sendAll(t, m, queueBytes, queueBytes)
		m.backlogs.Add(-1)
	}
	if used, want := int(m.used.Load()), 2*m.limit+relays*aheadBytes; used > want {
		t.Errorf("they keep %d bytes, want at most %d", used, want)
	}
}

func TestSentResponsesExpire(t *testing.T) {
	const mib = 1 << 20
	for name, tc := range map[string]struct {
		after        time.Duration
		others       []int // bytes that other backlogs have sent
		behind, keep bool
		sent, want   int
	}{
		"recent":                    {after: keptTime - 1, sent: 12 * mib, want: 12 * mib},
		"old":                       {after: keptTime, sent: 12 * mib, want: 8 * mib},
		"old, in network buffers":   {after: time.Hour, sent: 6 * mib, want: 6 * mib},
		"beside a quiet subscriber": {after: time.Hour, others: []int{0}, sent: 12 * mib, want: 8 * mib},
		"beside a busy subscriber":  {after: time.Hour, others: []int{8 * mib}, sent: 12 * mib, want: 4 * mib},
		"of a slow backend":         {after: time.Hour, behind: true, sent: 12 * mib, want: 12*mib + largeBytes},
		"of a relay":                {after: time.Hour, keep: true, sent: 12 * mib, want: 12 * mib},
	} {
		testkit.Bubble(t, func(t *testing.T) {
			s := New(Config{QueueBytes: keptBytes})
			for _, bytes := range tc.others {
				sendAll(t, s.memory, bytes, keptBytes)
			}
			b, reader := sendAll(t, s.memory, tc.sent, keptBytes)
			time.Sleep(tc.after) // virtual time
			if tc.behind {
				_ = fill(1, b.add)
			}
			if _, err := b.take(reader, s.keep(&call{relayed: tc.keep}), nil); err != nil || b.sentBytes != tc.want {
				t.Errorf("%s: got %v, and it keeps %d bytes; want %d", name, err, b.sentBytes, tc.want)
			}
		})
	}
}

func TestSessionsShareTheMemoryForSentResponses(t *testing.T) {
	s := New(Config{QueueBytes: keptBytes / 2})
	for _, want := range []int{keptBytes / 2, keptBytes / 2, keptBytes / 3} {
		newBacklog(s.memory)
		if got, relay := s.keep(&call{}).bytes, s.keep(&call{relayed: true}).bytes; got != want || relay != keptBytes/2 {
			t.Errorf("got %d bytes, and %d for a relay; want %d and %d", got, relay, want, keptBytes/2)
		}
	}
}

func TestResponsesThatHaveMovedAreNew(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		const sent = 2 * bufferedBytes
		b := newBacklog(newMemory(0))
		b.hurry()
		_ = fill(sent, b.add)
		b.restore(0, sent/largeBytes, nil)
		first := &b.items[0]
		for _, want := range []int{sent, bufferedBytes} {
			if _, err := b.take(0, retention{keptBytes, true}, nil); err != nil || b.sentBytes != want {
				t.Errorf("got %v, and it keeps %d bytes; want %d", err, b.sentBytes, want)
			}
			time.Sleep(keptTime) // virtual time
		}
		if first.encoded != nil {
			t.Error("a forgotten response is still in memory")
		}
	})
}
