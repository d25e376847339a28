package httpapi

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func TestOversizedPartsAreNotDecoded(t *testing.T) {
	const size = 2 << 20
	for _, c := range []struct {
		request             proto.Message
		before, part, after string
		want                string
	}{
		{&routerv1.PublishBatchRequest{}, `{"messages":[`, `{},`, `{}]}`, "messages: must be at most 1000"},
		{&routerv1.PublishBatchRequest{}, `{"messages":[{`, `"topic":"",`, `"event":""}]}`, "more than 32 fields"},
		{&routerv1.PublishBatchRequest{}, `{`, `"messages":[],`, `"messages":[]}`, "more than 32 fields"},
		{&routerv1.SubscribeRequest{}, `{"topics":[`, `{},`, `{}]}`, "topics: must be at most 1000"},
		{&presencev1.IsOnlineRequest{}, `{"k\u0065ys":[`, `1,`, `1]}`, "keys: must be at most 1000"},
		{&presencev1.CountRequest{}, `{"topics":[`, `"",`, `""]}`, "topics: must be at most 1000"},
		{&presencev1.CountRequest{}, `{"topics":[[`, `0,`, `0]]}`, "topics: is far too long"},
		{&routerv1.PublishRequest{}, `{"topic":"`, `<`, `"}`, "topic: is far too long"},
		{&routerv1.PublishRequest{}, `{"binary":[[`, `0,`, `0]]}`, "binary: must be a string"},
		{&routerv1.PublishRequest{}, `{"payload":[`, `0,`, `0]}`, `"payload" is not a list`},
		{&routerv1.DisconnectRequest{}, `{"user":`, `1`, `}`, "user: is far too long"},
		{&routerv1.DisconnectRequest{}, `{`, `"a":0,`, `"a":0}`, `unknown field "a"`},
	} {
		body := []byte(c.before + strings.Repeat(c.part, size/len(c.part)) + c.after)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := unmarshal(body, c.request)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; !strings.Contains(fmt.Sprint(err), c.want) || used > 2*size {
			t.Errorf("%.40s: got %.200v with %d bytes of memory, want %s", body, err, used, c.want)
		}
	}
}
