package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
)

func payload(t *testing.T, value any) *payloadv1.Payload {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: string(text)}}
}

func join(t *testing.T, c handlerv1.ChannelHandlerServer, topic, name, token string) *handlerv1.JoinResponse {
	t.Helper()
	r, err := c.Join(t.Context(), &handlerv1.JoinRequest{
		Caller: &handlerv1.Caller{Topic: topic},
		Params: payload(t, map[string]string{"name": name, "token": token}),
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// push calls the handler as Skein does for an event of a client.
func push(t *testing.T, c handlerv1.ChannelHandlerServer, from *handlerv1.Caller, event string, sent any) *handlerv1.PushResponse {
	t.Helper()
	r, err := c.Push(t.Context(), &handlerv1.PushRequest{
		Caller: from, Event: event, Payload: payload(t, sent),
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestNameNeedsItsToken(t *testing.T) {
	c := newChat([]byte("secret"))
	first := join(t, c, "room:a", "ada", "")
	var reply struct{ Token string }
	if err := json.Unmarshal([]byte(first.GetReply().GetJson()), &reply); err != nil || first.GetRejection() != nil || reply.Token == "" {
		t.Fatalf("%v %v", first, err)
	}
	for _, try := range []struct {
		name, token string
		refused     bool
	}{{"ada", "", true}, {"ada", "00", true}, {"eve", reply.Token, true}, {"Ada!", "", true}, {"", "", true}, {"ada", reply.Token, false}} {
		if got := join(t, c, "room:b", try.name, try.token); (got.GetRejection() != nil) != try.refused {
			t.Errorf("%+v: %v", try, got)
		}
	}
}

func TestMessages(t *testing.T) {
	c := newChat([]byte("secret"))
	ada := &handlerv1.Caller{Topic: "room:a", Assigns: join(t, c, "room:a", "ada", "").GetAssigns()}
	var latest string
	for i := range historyLength + 3 {
		r := push(t, c, ada, "say", map[string]string{"text": fmt.Sprint("text ", i)})
		if r.GetReply().GetStatus() != "ok" || len(r.GetBroadcasts()) != 1 {
			t.Fatal(r)
		}
		latest = r.GetBroadcasts()[0].GetEvent().GetPayload().GetJson()
	}
	for _, text := range []string{"", "a SCAM", strings.Repeat("x", longestText+1)} {
		r := push(t, c, ada, "say", map[string]string{"text": text})
		if r.GetRejection() == nil || len(r.GetBroadcasts()) != 0 {
			t.Errorf("%q was sent: %v", text, r)
		}
	}
	var history struct{ Messages []message }
	bob := join(t, c, "room:a", "bob", "")
	if err := json.Unmarshal([]byte(bob.GetPushes()[0].GetPayload().GetJson()), &history); err != nil {
		t.Fatal(err)
	}
	if got := history.Messages; len(got) != historyLength || got[0].Text != "text 3" || got[0].From != "ada" {
		t.Errorf("history: %v", got)
	}
	var sent message
	if err := json.Unmarshal([]byte(latest), &sent); err != nil || sent.ID == "" || sent.ID != history.Messages[historyLength-1].ID {
		t.Errorf("the same message has two ids: %+v, %+v", sent, history.Messages[historyLength-1])
	}
}

func TestPrivateRooms(t *testing.T) {
	c := newChat([]byte("secret"))
	const topic = privatePrefix + "x"
	if got := join(t, c, topic, "ada", "00"); got.GetRejection() == nil {
		t.Fatal("an invalid token created a room")
	}
	ada := &handlerv1.Caller{Topic: topic, Assigns: join(t, c, topic, "ada", "").GetAssigns()}
	if got := join(t, c, topic, "bob", ""); got.GetRejection() == nil {
		t.Error("bob joined without an invitation")
	}
	push(t, c, ada, "invite", map[string]string{"name": "bob"})
	if got := join(t, c, topic, "bob", ""); got.GetRejection() != nil {
		t.Errorf("bob cannot join after the invitation: %v", got)
	}
}

func TestPayloadsThatDoNotFit(t *testing.T) {
	c := newChat([]byte("secret"))
	binary := &payloadv1.Payload{Kind: &payloadv1.Payload_Binary{Binary: []byte("{}")}}
	for _, sent := range []*payloadv1.Payload{binary, payload(t, []int{1})} {
		joined, err := c.Join(t.Context(), &handlerv1.JoinRequest{Params: sent})
		if joined.GetRejection().GetReason() != badName {
			t.Errorf("join with %v: %v, %v", sent, joined, err)
		}

		pushed, err := c.Push(t.Context(), &handlerv1.PushRequest{Event: "say", Payload: sent})
		if pushed.GetRejection().GetReason() != "the payload must be an object" {
			t.Errorf("push of %v: %v, %v", sent, pushed, err)
		}
	}
}
