package client

import (
	"os"
	"strings"
	"testing"
)

func TestOwnHostNameNeedsNoProxy(t *testing.T) {
	name, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for host, want := range map[string]bool{name: true, "dns:///" + strings.ToUpper(name): true, "not-" + name: false} {
		if got := onThisMachine(host + ":5000"); got != want {
			t.Errorf("%s is on this machine: %t, want %t", host, got, want)
		}
	}
}
