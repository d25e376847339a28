package turns

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// fill adds an entry for each word, such as "acme/ada".
func fill(q *Queue[string], class Class, callers string) {
	for word := range strings.FieldsSeq(callers) {
		tenant, user, _ := strings.Cut(word, "/")
		q.Add(&Entry[string]{Value: word, Class: class, Caller: Caller{tenant, user}, Bytes: 1})
	}
}

func take(n int, next func() *Entry[string]) string {
	var words []string
	for range n {
		words = append(words, next().Value)
	}
	return strings.Join(words, " ")
}

func TestTenantsAndThenUsersTakeTurns(t *testing.T) {
	var q Queue[string]
	fill(&q, Push, "a/1 a/1 a/1 a/2 b/3 b/3")
	if got := take(5, q.Next); got != "a/1 b/3 a/2 b/3 a/1" {
		t.Error(got)
	}
	fill(&q, Push, "c/4")
	if got := take(2, q.Next); got != "c/4 a/1" || q.Next() != nil {
		t.Errorf("a newcomer goes before the tenant that was just served, but got %s", got)
	}
}

func TestUrgentClassesGoFirstAndOthersKeepAShare(t *testing.T) {
	var q Queue[string]
	for c := range Classes {
		fill(&q, c, strings.Repeat(c.String()+" ", 200))
	}
	order := take(160, q.Next)
	for name, want := range map[string]int{"push": 120, "join": 20, "connect": 10, "background": 10} {
		if got := strings.Count(order, name); got != want {
			t.Errorf("%s had %d turns, want %d", name, got, want)
		}
	}
}

func TestAFloodDisplacesOnlyItself(t *testing.T) {
	var q Queue[string]
	fill(&q, Connect, "/new")
	fill(&q, Push, "a/1 a/1 a/1 a/1 a/2 b/3")
	if got := take(3, q.Shed); got != "a/1 a/1 a/1" {
		t.Error(got)
	}
}

func TestEveryEntryLeavesOnceAndNoneExpiresEarly(t *testing.T) {
	var q Queue[int]
	r, now, queued := rand.New(rand.NewPCG(1, 2)), time.Unix(1, 0), map[*Entry[int]]bool{}
	for step := range 5000 {
		var left *Entry[int]
		now = now.Add(time.Millisecond)
		switch {
		case r.IntN(2) == 0 || q.Len() == 0:
			e := &Entry[int]{
				Class: Class(r.IntN(int(Classes))), Caller: Caller{fmt.Sprint(r.IntN(3)), fmt.Sprint(r.IntN(5))},
				Bytes: 1 + r.IntN(100), Latest: now.Add(time.Duration(r.IntN(200)) * time.Millisecond),
			}
			q.Add(e)
			queued[e] = true
		case step%3 == 0:
			left = q.Next()
		case step%3 == 1:
			left = q.Shed()
		default:
			if left = q.Expired(now); left != nil && left.Latest.After(now) {
				t.Fatalf("step %d: an entry expired early", step)
			}
		}
		if left != nil && (!queued[left] || left.Queued()) {
			t.Fatalf("step %d: an entry left twice", step)
		}
		delete(queued, left)
		bytes := 0
		for e := range queued {
			bytes += e.Bytes
		}
		if q.Len() != len(queued) || q.Bytes() != bytes {
			t.Fatalf("step %d: %d entries with %d bytes, want %d with %d", step, q.Len(), q.Bytes(), len(queued), bytes)
		}
	}
}

type source struct{ user, claims, assigns string }

func (source) GetConnectionId() string { return "socket" } //nolint:revive // the name in protobuf
func (s source) GetUser() string       { return s.user }
func (s source) GetClaims() string     { return s.claims }
func (s source) GetAssigns() string    { return s.assigns }

func TestCallerOf(t *testing.T) {
	for _, c := range []struct {
		claim string
		from  source
		want  Caller
	}{
		{"", source{"ada", `{"org":"a"}`, ""}, Caller{"", "ada"}},
		{"org", source{"", `{"org":"a"}`, `{"org":"b"}`}, Caller{"a", "socket"}},
		{"org", source{"ada", `{"org":null}`, `{"org":17}`}, Caller{"17", "ada"}},
		{"claims.org", source{"ada", `{"org":"a"}`, `{"org":"b"}`}, Caller{"a", "ada"}},
		{"assigns.org", source{"ada", `{"org":"a"}`, `{"org":"b"}`}, Caller{"b", "ada"}},
		{"claims.org", source{"ada", `{"org":"a","claims":{"org":"c"}}`, ""}, Caller{"c", "ada"}},
		{"meta.org", source{"ada", `{"meta":{"org":"a"}}`, ""}, Caller{"a", "ada"}},
		{"https://app.example/org", source{"ada", `{"https://app.example/org":"a"}`, ""}, Caller{"a", "ada"}},
		{"org", source{"ada", `{"org":["a"]}`, "no JSON"}, Caller{"", "ada"}},
		{"org", source{"ada", `{"org":"` + strings.Repeat("€", 100) + `"}`, ""}, Caller{strings.Repeat("€", 42), "ada"}},
	} {
		if got := CallerOf(c.from, c.claim); got != c.want {
			t.Errorf("%s of %v: got %v, want %v", c.claim, c.from, got, c.want)
		}
	}
}
