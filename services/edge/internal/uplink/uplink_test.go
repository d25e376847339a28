package uplink

import (
	"reflect"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
)

func TestBroadcastReturnsAsItWasPublished(t *testing.T) {
	for _, want := range []channel.Broadcast{
		{Topic: "room:1", Event: "text", Payload: []byte("{}"), SkipHistory: true, Trace: []byte("trace")},
		{Topic: "room:1", Event: "bytes", Payload: []byte{0xFF}, Binary: true},
		{Topic: "room:1", Except: channel.Connection{Edge: "e1", Incarnation: 2, ID: 3}, ExceptUser: "ada"},
	} {
		if got := Decode(newPublish(want, nil, time.Time{}).message.GetBroadcast()); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
