package cli

import "testing"

func TestConnsCountsOnlyEdgesWithAMatch(t *testing.T) {
	a, b, c := conn{Connection: "e1/x/1"}, conn{Connection: "e1/x/2"}, conn{Connection: "e2/y/1"}
	for want, list := range map[string]conns{
		"2 connections on 1 edge":          {Matched: 2, Edges: 2, Connections: []conn{a, b}},
		"3 connections on 2 edges":         {Matched: 3, Edges: 5, Connections: []conn{a, c, b}},
		"9 connections on 2 edges":         {Matched: 9, Edges: 2, Connections: []conn{a, c}},
		"9 connections (2 edges searched)": {Matched: 9, Edges: 2, Connections: []conn{a, b}},
		"0 connections on 2 edges":         {Edges: 2},
	} {
		if got := list.summary(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
