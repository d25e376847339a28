package command

import (
	"context"
	"errors"
	"slices"
	"testing"
)

// The routers behind one name, such as that of a headless service, can belong to different groups.
func TestEveryRouterBehindANameIsAsked(t *testing.T) {
	zone := map[string][]string{"one": {"192.0.2.1"}, "many": {"192.0.2.2", "2001:db8::3"}}
	lookup := func(_ context.Context, host string) ([]string, error) {
		if zone[host] == nil {
			return nil, errors.New("no such host")
		}
		return zone[host], nil
	}
	c := &Client{}
	c.Routers = []string{"gone:1", "xds:///routers", "one:2", "many:3"}
	want := slices.Concat(c.Routers, []string{"192.0.2.2:3", "[2001:db8::3]:3"})
	if got := c.resolved(t.Context(), lookup); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
