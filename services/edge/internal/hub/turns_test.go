package hub_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/skein-mesh/skein/internal/testkit"
)

func TestFailSpreadsTheRejoins(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, _ := newHub(t)
		first, last := listen(1), listen(2)
		h.Join("t", last) // the hub begins with the newest member
		for range 10_000 {
			h.Join("t", listen(3))
		}
		h.Join("t", first)
		h.Confirm("t", nil)
		synctest.Wait()

		h.Fail(func(string) bool { return true })
		time.Sleep(2 * time.Second) // virtual time
		synctest.Wait()
		first.got(t, "joined", "failed")
		last.got(t, "joined")

		time.Sleep(2 * time.Second) // virtual time
		synctest.Wait()
		last.got(t, "failed")
	})
}
