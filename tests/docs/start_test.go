//go:build e2e

package docs

import (
	"fmt"
	"strings"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// pathOfUser removes the folders from PATH that only root has on Debian.
const pathOfUser = `PATH=$(tr : '\n' <<<"$PATH" | grep -v '/sbin$' | paste -sd :)` + "\n"

// blocksOf returns refs to blocks of one page.
func blocksOf(page string, begins ...string) []ref {
	refs := make([]ref, 0, len(begins))
	for _, begin := range begins {
		refs = append(refs, ref{page, begin})
	}
	return refs
}

// startedFleet runs all commands of docs/getting-started.md and docs/try-a-fleet.md in their
// order, and reads their pages in a browser.
func startedFleet(r *reader) {
	first, second, third := r.open("first"), r.open("second"), r.open("third")
	r.next(first) // copies the browser client
	r.next(first)
	r.glance("http://127.0.0.1:4000/dashboard", "All is well", "dev-edge")
	r.next(second)
	page := r.browse("http://127.0.0.1:8080/#ada")
	page.shows(r.t, "Online: ada")
	r.until(third, `curl -s http://127.0.0.1:5002/v1/presence/list -d '{"topic": "presence:garden"}'`, "ada")
	if written := r.next(third); !contains(written, `"owner"`) {
		r.t.Errorf("the publish failed:\n%s", written)
	}
	page.shows(r.t, "curl: hello")
	r.interrupt("skein dev")

	first.paste(r.t, pathOfUser)
	r.next(first)
	r.until(third, "bin/skein doctor", "Nothing is wrong", "3 routers, 1 presence instance and 2 edges")
	r.until(third, "bin/skein presence presence:garden", "ada") // the page has reconnected
	r.browse("http://127.0.0.1:4000").shows(r.t, "served by e")
	r.glance("http://127.0.0.1:8404", "Statistics Report", "edge-1", "edge-2")
	r.until(third, "bin/skein conns --topic room:lobby", "1 connection on 1 edge")
	r.next(third)
	r.drain(third)
	r.rebalance(third)
	r.next(third) // other pages use this fleet, too
	third.paste(r.t, `skein publish room:1 message '{"text": "once more"}'`)
	r.expect("skein tail", "once more")
	r.interrupt("skein tail")
	if written := r.next(third); !contains(written, "room:lobby") {
		r.t.Errorf("unexpected list of traced topics: %s", written)
	}
	r.next(first)
	r.until(third, "bin/skein members", "2 routers agree")
	r.until(third, "bin/skein presence presence:garden", "ada")
	r.interrupt("bin/skein verify")
	r.next(first)
	first.paste(r.t, "wait\n")
}

// drain drains the edge that serves the demo page. Its clients are closed with code 1012,
// and reconnect to the other edge. The clients of the other edge stay connected.
func (r *reader) drain(c *terminal) {
	r.t.Helper()
	drained, other := "e1/", "e2/"
	if strings.Contains(c.paste(r.t, "bin/skein conns --topic room:lobby\n"), other) {
		drained, other = other, drained
	}
	leaves, stays := r.clientOf(c, drained), r.clientOf(c, other)
	r.next(c)
	if code, err := leaves.Ending(timeout); err != nil || code != 1012 {
		r.t.Errorf("the client of the drained edge was closed with %d (%v), want 1012", code, err)
	}
	r.until(c, "bin/skein conns --topic room:lobby", other)
	r.until(c, "bin/skein conns --topic presence:garden", other)
	if err := stays.Text(`[null,"2","phoenix","heartbeat",{}]`); err != nil {
		r.t.Errorf("the client of the other edge: %v", err)
	}
	if _, _, err := stays.Read(); err != nil {
		r.t.Errorf("the client of the other edge: %v", err)
	}
}

// rebalance connects 300 clients, undoes the drain, and waits until about half of them are on each edge.
func (r *reader) rebalance(c *terminal) {
	r.t.Helper()
	r.next(c)
	r.next(c)
	process.Eventually(r.t, timeout, "each edge has about half of the clients", func() bool {
		list := c.paste(r.t, "bin/skein conns --limit 1000\n")
		return min(strings.Count(list, "\ne1/"), strings.Count(list, "\ne2/")) >= 140
	})
}

// clientOf opens connections through HAProxy until one reaches the given edge, and
// returns it. edge is the prefix of the connection ids, such as "e1/".
func (r *reader) clientOf(c *terminal, edge string) *wsclient.Conn {
	r.t.Helper()
	for i := range 100 {
		conn, err := wsclient.Open(r.t.Context(), "127.0.0.1:4000")
		if err != nil {
			r.t.Fatal(err)
		}
		r.t.Cleanup(func() { _ = conn.Close() })
		topic := fmt.Sprintf("room:%s%d", edge, i)
		if err := conn.Text(fmt.Sprintf(`["1","1",%q,"phx_join",{}]`, topic)); err != nil {
			r.t.Fatal(err)
		}
		if _, _, err := conn.Read(); err != nil {
			r.t.Fatal(err)
		}
		if strings.Contains(c.paste(r.t, "bin/skein conns --topic "+topic+"\n"), edge) {
			return conn
		}
	}
	r.t.Fatalf("no client reached %s", edge)
	return nil
}
