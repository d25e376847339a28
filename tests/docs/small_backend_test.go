//go:build e2e

package docs

import "github.com/skein-mesh/skein/tests/wsclient"

const smallBackendPage = "docs/handlers.md"

// smallBackend saves the Python of that page as it is printed, and uses all its routes.
func smallBackend(r *reader) {
	r.save(smallBackendPage, "python", "app.py")
	shell := r.open("shell")
	r.next(shell)

	conn, err := wsclient.Open(r.t.Context(), "127.0.0.1:4000")
	if err != nil {
		r.t.Fatal(err)
	}
	defer conn.Close()
	send := func(frame string) {
		r.t.Helper()
		if err := conn.Text(frame); err != nil {
			r.t.Fatal(err)
		}
	}
	receive := func(wanted ...string) {
		r.t.Helper()
		if _, frame, err := conn.Read(); err != nil || !contains(string(frame), wanted...) {
			r.t.Fatalf("received %s (%v), want %q", frame, err, wanted)
		}
	}
	send(`["1","1","chat:1","phx_join",{}]`)
	receive(`"phx_reply"`, `"ok"`)
	// The backend removes the spaces, so a push that Skein only relays would fail the test.
	send(`["1","2","chat:1","message",{"text":" hello "}]`)
	receive(`"message"`, `"hello"`)
	receive(`"phx_reply"`, `"ok"`)
	shell.paste(r.t, "curl --fail --request POST http://127.0.0.1:8000/orders\n")
	receive(`"message"`, `"A new order"`)
	send(`["1","3","chat:1","phx_leave",{}]`)
	r.expect("flask run", `/skein/leave HTTP/1.1" 200`)
}
