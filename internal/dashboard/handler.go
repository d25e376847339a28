package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/skein-mesh/skein/internal/apikey"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// Topics of the pages.
const (
	topicFleet  = "fleet"
	prefixTopic = "topic:"
	prefixUser  = "user:"
)

// callTimeout is longer than the timeout of calls to the fleet, so that pages receive their error.
const callTimeout = fleetTimeout + 2*time.Second

var (
	errEnded     = errors.New("the session has ended; log in again")
	errUnmatched = errors.New("unmatched topic")
)

// handle replies to a message of a page, as a Phoenix server does.
func (s *socket) handle(ctx context.Context, m phx.Message) {
	ctx, cancel := context.WithTimeout(s.user.credentials(ctx), callTimeout)
	defer cancel()

	topics := s.dashboard.topics
	topic, _ := m.Topic.Text()
	event, _ := m.Event.Text()
	joinRef := topics.joinRef(topic, s) // empty unless the page has joined the topic

	switch {
	case topic == "phoenix" && event == "heartbeat":
		s.send(s.version.OK(phx.Null, m.Ref, m.Topic))
	case s.dashboard.sessions.get(s.user.id) == nil:
		s.send(s.reply(m, nil, errEnded))
	case event == channel.EventJoin:
		if joinRef != "" { // a second join replaces the channel, whose phx_close follows the reply
			topics.leave(topic, s)
			defer s.send(s.version.Close(joinRef, m.Topic, ""))
		}
		response, err := s.join(ctx, topic)
		if err != nil {
			s.send(s.reply(m, response, err))
		} else {
			topics.confirm(topic, s, m.JoinRef, s.reply(m, response, nil))
		}
	case joinRef != "" && m.JoinRef != joinRef && m.JoinRef != phx.Null: // a message of an earlier join is dropped
	case event == channel.EventLeave:
		s.send(s.version.OK(m.JoinRef, m.Ref, m.Topic))
		if joinRef != "" {
			topics.leave(topic, s)
			s.send(s.version.Close(joinRef, m.Topic, ""))
		}
	case joinRef == "":
		s.send(s.reply(m, nil, errUnmatched))
	default:
		m.JoinRef = joinRef
		response, err := s.push(ctx, topic, event, m.Payload)
		s.send(s.reply(m, response, err))
	}
}

// reply encodes the result of a message.
func (s *socket) reply(m phx.Message, response any, err error) wsframe.Frame {
	if errors.Is(err, errUnmatched) {
		m.JoinRef = phx.Null
	}

	if err != nil {
		return s.version.Refusal(m.JoinRef, m.Ref, m.Topic, reason(err))
	}

	// Only binary responses fail.
	frame, _ := s.version.Reply(phx.Reply{JoinRef: m.JoinRef, Ref: m.Ref, Topic: m.Topic, Status: phx.StatusOK, Response: []byte(object(response))})
	return frame
}

func (s *socket) join(ctx context.Context, topic string) (response any, err error) {
	name, isTopic := strings.CutPrefix(topic, prefixTopic)
	switch {
	case isTopic && strings.HasSuffix(name, "*"): // the live tail would request the messages of many topics
		return nil, errors.New("enter the complete name of one topic")
	case !isTopic && !strings.HasPrefix(topic, prefixUser) && topic != topicFleet:
		return nil, errUnmatched
	}

	d := s.dashboard
	joined, err := d.topics.join(ctx, topic, s)
	switch {
	case err != nil:
		return nil, err
	case isTopic && !s.user.may(apikey.Subscribe):
		return map[string]string{"tail": missingScope(apikey.Subscribe)}, nil
	case topic != topicFleet:
		return struct{}{}, nil
	}

	response, err = d.joinFleet(ctx, joined)
	if err != nil {
		d.topics.leave(topic, s)
	}
	return response, err
}

// describe returns the state of a topic or a user of the fleet.
func (f Fleet) describe(ctx context.Context, topic string, request []byte) (any, error) {
	var q query
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}

	if name, ok := strings.CutPrefix(topic, prefixTopic); ok && name != "" {
		return f.describeTopic(ctx, name, q), nil
	}
	if user, ok := strings.CutPrefix(topic, prefixUser); ok && user != "" {
		return f.describeUser(ctx, user, q), nil
	}
	return nil, errors.New("enter the name of a topic or a user")
}

func (s *socket) push(ctx context.Context, topic, event string, text []byte) (any, error) {
	switch event {
	case "describe":
		return s.dashboard.deps.Fleet.describe(ctx, topic, text)
	case "search":
		var query struct {
			Text string `json:"text"`
		}
		if err := json.Unmarshal(text, &query); err != nil {
			return nil, err
		}
		return s.dashboard.deps.Fleet.search(ctx, query.Text), nil
	case "compare":
		return s.dashboard.deps.Fleet.compare(ctx, text)
	case "preview":
		return s.dashboard.preview(ctx, s.user, text)
	case "run":
		return s.dashboard.run(ctx, s.user, s.address, text)
	}
	return nil, errors.New("unknown event " + event)
}

func missingScope(scope apikey.Scope) string {
	return "this needs the scope " + string(scope)
}

// feed sends the events of a topic to its pages until ctx ends.
func (d *Dashboard) feed(ctx context.Context, to *feed) {
	name, isTopic := strings.CutPrefix(to.topic, prefixTopic)
	switch {
	case to.topic == topicFleet:
		d.watchFleet(ctx, to)
	case isTopic && to.user.may(apikey.Subscribe):
		d.tail(ctx, to, name)
	}
}

// object returns content as JSON. All contents are structs and maps that can be encoded.
func object(content any) string {
	text, err := json.Marshal(content)
	if err != nil {
		return "{}"
	}
	return string(text)
}
