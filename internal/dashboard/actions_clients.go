package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/internal/display"
	"github.com/skein-mesh/skein/pkg/channel"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

func disconnectCommand(a *arguments) []string {
	if a.Connection != "" {
		return []string{"kick", "--connection", a.Connection}
	}
	return []string{"kick", "--user", a.User}
}

func disconnectEffect(ctx context.Context, f Fleet, a *arguments) (effect, error) {
	if a.Connection != "" {
		return effect{Title: "Close this connection?", Button: "Close the connection", Text: "The client reconnects immediately, unless your backend rejects it."}, nil
	}

	list, err := f.connections(ctx, &adminv1.ListConnectionsRequest{User: a.User, PageSize: 1})
	found := clientCount{n: list.GetMatched()}
	for _, e := range list.GetUnresponsive() {
		found.uncounted = append(found.uncounted, e.GetEdge())
	}
	return effect{
		Title: "Disconnect " + a.User + "?", Button: "Disconnect " + a.User, Rows: found.rows(),
		Text: fmt.Sprintf("This closes %s. The clients reconnect immediately, unless your backend rejects them.", counted(found.n, "connection")),
	}, err
}

// clientCount is a number of clients, without those of the edges that did not respond.
type clientCount struct {
	n         uint64
	uncounted []string
}

func (t clientCount) rows() [][2]string {
	if len(t.uncounted) == 0 {
		return nil
	}
	return [][2]string{{"Not counted", and("There is no response from ", t.uncounted) + "."}}
}

func disconnect(ctx context.Context, f Fleet, a *arguments) (string, error) {
	req := &routerv1.DisconnectRequest{Target: &routerv1.DisconnectRequest_User{User: a.User}}
	if a.Connection != "" {
		req.Target = &routerv1.DisconnectRequest_ConnectionId{ConnectionId: a.Connection}
	}

	resp, err := call(ctx, f.Router, routerv1.NewRouterServiceClient, routerv1.RouterServiceClient.Disconnect, req)
	return "Closed " + counted(uint64(resp.GetConnections()), "connection") + ".", err
}

// subscribers returns the number of channels of a topic.
func subscribers(ctx context.Context, f Fleet, topic string) (clientCount, error) {
	trace, err := f.trace(ctx, topic)
	var clients clientCount
	for _, r := range trace.GetReceivers() {
		clients.n += r.GetChannels()
		if r.GetProblem() != "" {
			clients.uncounted = append(clients.uncounted, r.GetId())
		}
	}
	return clients, err
}

func endChannelsEffect(ctx context.Context, f Fleet, a *arguments) (effect, error) {
	clients, err := subscribers(ctx, f, a.Topic)
	return effect{
		Title: "End all channels of " + a.Topic + "?", Button: "End all channels", Confirm: a.Topic, Rows: clients.rows(),
		Text: fmt.Sprintf("%s %s the topic. phoenix.js does not join it again before the page is reloaded.", counted(clients.n, "client"), verb(clients.n, "leaves", "leave")),
	}, err
}

func endChannels(ctx context.Context, f Fleet, a *arguments) (string, error) {
	resp, err := call(ctx, f.Router, routerv1.NewRouterServiceClient, routerv1.RouterServiceClient.CloseChannels,
		&routerv1.CloseChannelsRequest{Topic: a.Topic, Target: &routerv1.CloseChannelsRequest_AllUsers{AllUsers: true}})
	return "Closed " + counted(uint64(resp.GetChannels()), "channel") + ".", err
}

// text returns the payload as JSON text. Pages can send it as an object, or as text.
func (a *arguments) text() string {
	var text string
	if err := json.Unmarshal(a.Payload, &text); err == nil {
		return text
	}
	return string(a.Payload)
}

func publishCommand(a *arguments) []string {
	names := []string{a.Topic, a.Event}
	if text := a.text(); text != "" {
		names = append(names, text)
	}
	return display.Arguments("publish", names)
}

// publishRequest checks the message, so that the preview rejects what the action would.
func publishRequest(a *arguments) (*routerv1.PublishRequest, error) {
	if err := channel.ValidateEvent(a.Event); err != nil {
		return nil, err
	}

	text := cmp.Or(a.text(), "{}")
	var payload any
	if err := json.Unmarshal([]byte(text), &payload); err != nil {
		return nil, fmt.Errorf("the payload must be a JSON object: %w", err)
	}
	if _, isObject := payload.(map[string]any); !isObject {
		return nil, errors.New(`the payload must be a JSON object, such as {"text": "hello"}`)
	}
	return &routerv1.PublishRequest{Topic: a.Topic, Event: a.Event, Payload: &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: text}}}, nil
}

func publishEffect(ctx context.Context, f Fleet, a *arguments) (effect, error) {
	if _, err := publishRequest(a); err != nil {
		return effect{}, err
	}

	clients, err := subscribers(ctx, f, a.Topic)
	return effect{
		Title: "Publish to " + a.Topic + "?", Button: "Publish", Rows: clients.rows(),
		Text: fmt.Sprintf("%s %s the event %s.", counted(clients.n, "client"), verb(clients.n, "receives", "receive"), a.Event),
	}, err
}

func publish(ctx context.Context, f Fleet, a *arguments) (string, error) {
	request, err := publishRequest(a)
	if err != nil {
		return "", err
	}

	resp, err := call(ctx, f.Router, routerv1.NewRouterServiceClient, routerv1.RouterServiceClient.Publish, request)
	return "Published through router " + resp.GetOwner() + ".", err
}

func logLevelEffect(_ context.Context, _ Fleet, a *arguments) (effect, error) {
	return effect{
		Title: fmt.Sprintf("Change the log level of %s to %s?", a.Node, a.Level), Button: "Change the log level",
		Text: fmt.Sprintf("The configured level applies again after %s. Clients notice nothing.", a.duration()),
	}, nil
}

func logLevel(ctx context.Context, f Fleet, a *arguments) (string, error) {
	nodes, err := f.nodes(ctx)
	if err != nil {
		return "", err
	}

	for _, n := range nodes {
		if n.id != a.Node {
			continue
		}
		_, err := call(ctx, n.connect, adminv1.NewAdminServiceClient, adminv1.AdminServiceClient.SetLogLevel,
			&adminv1.SetLogLevelRequest{Node: a.Node, Level: a.Level, Duration: durationpb.New(a.duration())})
		return a.Node + " logs from level " + a.Level + ".", err
	}
	return "", fmt.Errorf("there is no process %.100q", a.Node)
}
