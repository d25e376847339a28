package grpccall

import (
	"errors"
	"strings"
	"testing"
)

func TestAWrongPortHasAHint(t *testing.T) {
	for text, want := range map[string]string{
		"address http://r:5000:443: too many colons in address":                 "without a scheme",
		"error reading server preface: http2: frame too large":                  "speaks HTTP",
		"error reading server preface: EOF":                                     "gossip",
		"code = Unimplemented desc = unknown service skein.mesh.v1.MeshService": "not that of a router",
		"connect: connection refused":                                           "",
	} {
		if got := Hint(errors.New(text)); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
