package sse

import (
	"math"
	"slices"
	"testing"

	"github.com/skein-mesh/skein/pkg/channel"
)

// Release 0.3.0 has written these ids for the topics of storedTopics. Never edit them.
const (
	storedFirstID = "-"
	storedID      = "1g0jzww:3w5e11264sgsf:rs,n7x4ag:10:0,1bqbxg:closed"
)

func storedTopics() topics {
	return topics{newTopic("room:1"), newTopic("größe:😀"), newTopic("closed"), newTopic("no history")}
}

func TestStoredIDsResumeEachTopic(t *testing.T) {
	type state struct {
		at     channel.Position
		closed bool
	}

	for id, want := range map[string][]state{
		storedFirstID: {{}, {}, {}, {}},
		storedID: {
			{at: channel.Position{Epoch: math.MaxUint64, Offset: 1000}},
			{at: channel.Position{Epoch: 36}},
			{closed: true},
			{},
		},
	} {
		all := storedTopics()
		all.resume(id, true)

		var got []state
		for _, resumed := range all {
			got = append(got, state{resumed.at, resumed.closed})
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", id, got, want)
		}
	}
}
