package verify

import (
	"strings"
	"testing"
)

func TestParametersOfTheURLReachTheEdge(t *testing.T) {
	for _, c := range []struct{ edge, params, tokenFile, want string }{
		{edge: "edge:4000", want: "ws://edge:4000/socket/websocket?vsn=2.0.0"},
		{edge: "https://edge/live?token=a%2Bb", want: "wss://edge/live/websocket?token=a%2Bb&vsn=2.0.0"},
		{edge: "ws://edge?token=a&team=7&vsn=1.0.0", params: "token=b", want: "ws://edge/socket/websocket?team=7&token=b&vsn=2.0.0"},
		{edge: "ws://edge?token=a", tokenFile: "token", want: "ws://edge/socket/websocket?vsn=2.0.0"},
	} {
		o := Default()
		o.Edge, o.Params, o.TokenFile = []string{c.edge}, c.params, c.tokenFile
		first := newRun(o, Deps{}).clients[0]
		if first.url != c.want {
			t.Errorf("%s: connects to %s, want %s", c.edge, first.url, c.want)
		}
		if strings.Contains(first.edge, "token") {
			t.Errorf("the result would show a token: %s", first.edge)
		}
	}
}
