package admit

import (
	"log/slog"
	"testing"
	"unique"

	"github.com/skein-mesh/skein/services/edge/handshake"
	"github.com/skein-mesh/skein/services/edge/internal/rights"
)

func TestWhichClientsAlwaysReturn(t *testing.T) {
	for _, c := range []struct {
		name               string
		transport          handshake.Transport
		origin, identifies bool
		want               bool
	}{
		{name: "Skein's package in an app", transport: handshake.WebSocket, identifies: true, want: true},
		{name: "EventSource", transport: handshake.SSE, origin: true, want: true},
		{name: "phoenix.js", transport: handshake.WebSocket, origin: true},
		{name: "phoenix.js with resume", transport: handshake.WebSocket, origin: true, identifies: true},
		{name: "the same over long-poll, from the edge's origin", transport: handshake.LongPoll, identifies: true},
		{name: "SwiftPhoenixClient", transport: handshake.WebSocket},
	} {
		r := request("")
		if c.origin {
			r = from("https://app.test")
		}
		if c.identifies {
			r.Params.Set(rights.IdentifyParam, "1")
		}
		r.Transport = c.transport

		client, refusal := gate(t, Config{}, nil, slog.New(slog.DiscardHandler)).Admit(t.Context(), r)
		handle, admitted := client.Admission.(unique.Handle[admission])
		if !admitted {
			t.Fatalf("%s: got %+v, want an admission", c.name, refusal)
		}
		if got := handle.Value().alwaysReturns; got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
