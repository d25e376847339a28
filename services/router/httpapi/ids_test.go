package httpapi

import (
	"testing"

	"google.golang.org/protobuf/proto"

	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func TestIDsCanBeNumbers(t *testing.T) {
	unchanged := &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: `{"user": 7}`}}
	for body, want := range map[string]proto.Message{
		`{"user": 9007199254740993}`:                  &routerv1.DisconnectRequest{Target: &routerv1.DisconnectRequest_User{User: "9007199254740993"}},
		`{"keys": [0, "ada", -2 ]}`:                   &presencev1.IsOnlineRequest{Keys: []string{"0", "ada", "-2"}},
		`{"exclude_user": 7, "payload": {"user": 7}}`: &routerv1.PublishRequest{ExcludeUser: "7", Payload: unchanged},
		`{"messages": [{"idempotencyKey": 7}]}`:       &routerv1.PublishBatchRequest{Messages: []*routerv1.PublishRequest{{IdempotencyKey: "7"}}},
	} {
		got := want.ProtoReflect().New().Interface()
		if err := unmarshal([]byte(body), got); err != nil || !proto.Equal(got, want) {
			t.Errorf("%s: got %v, %v", body, got, err)
		}
	}
}
