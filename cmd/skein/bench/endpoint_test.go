package bench

import (
	"crypto/tls"
	"strings"
	"testing"
)

func TestEndpoints(t *testing.T) {
	c := Common{Path: "/live/websocket?token=a"}
	c.Trust(&tls.Config{ServerName: "fleet"})
	for edge, want := range map[string]string{
		"edge:4000":                       "edge:4000 http://edge:4000 /live/websocket?token=a",
		"ws://edge/":                      "edge:80 http://edge /live/websocket?token=a",
		"wss://edge/socket":               "edge:443 https://edge /socket/websocket?token=a edge",
		"https://edge:8/s/websocket/?b=c": "edge:8 https://edge:8 /s/websocket?b=c&token=a edge",
		"wss://[::1]":                     "[::1]:443 https://[::1] /live/websocket?token=a fleet",
	} {
		e, err := c.endpoint(edge)
		if err != nil {
			t.Fatalf("%s: %v", edge, err)
		}
		got := []string{e.address, e.origin, e.path}
		if e.tls != nil {
			got = append(got, e.tls.ServerName)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", edge, got, want)
		}
	}
}

func TestInvalidURLIsRejectedWithoutItsToken(t *testing.T) {
	for _, edge := range []string{"tcp://edge:1?token=secret", "wss://?token=secret", "wss://edge:x?token=secret"} {
		o := DefaultJoin()
		o.Edge = []string{edge}
		if err := o.Validate(); err == nil || !strings.Contains(err.Error(), "HOST:PORT") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v", edge, err)
		}
	}
}

func TestPathCanHaveOnlyParameters(t *testing.T) {
	for edge, want := range map[string]string{
		"edge:4000":       "/socket/websocket?token=a",
		"wss://edge":      "/socket/websocket?token=a",
		"wss://edge/live": "/live/websocket?token=a",
	} {
		o := DefaultJoin()
		o.Edge, o.Path = []string{edge}, "?token=a"
		if err := o.Validate(); err != nil {
			t.Fatalf("%s: %v", edge, err)
		}
		if e, err := o.endpoint(edge); err != nil || e.path != want {
			t.Errorf("%s: got %+v, %v", edge, e, err)
		}
	}
}
