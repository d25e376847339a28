package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/skein-mesh/skein/internal/wait"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// Limits of replies and events.
const (
	maxPresences = 100
	maxListed    = 20
	maxFound     = 10
	maxText      = 4 << 10 // bytes of a payload in the live tail
	tailRate     = 50      // messages per second in the live tail

	connectionsInterval = 2 * time.Second
)

// topicReply describes a topic of the fleet.
type topicReply struct {
	Reason    string           `json:"reason,omitempty"` // why the channel was closed
	Trace     json.RawMessage  `json:"trace"`
	Count     count            `json:"count"`
	Presences []listedPresence `json:"presences"`
	Presence  bool             `json:"presence"`       // false if no user is listed
	Tail      string           `json:"tail,omitempty"` // why there is no live tail
}

type count struct {
	Presences uint32 `json:"presences"`
	Keys      uint32 `json:"keys"`
}

type listedPresence struct {
	Key     string     `json:"key"`
	Devices int        `json:"devices"`
	Since   *time.Time `json:"since,omitempty"`
}

func (d *Dashboard) joinTopic(ctx context.Context, topic string) (t topicReply, err error) {
	if strings.HasSuffix(topic, "*") { // the live tail would request the messages of many topics
		return t, errors.New("enter the complete name of one topic")
	}

	trace, err := call(ctx, d.deps.Fleet.Router, adminv1.NewAdminServiceClient, adminv1.AdminServiceClient.TracePublish, &adminv1.TracePublishRequest{Topic: topic})
	if err != nil {
		return t, err
	}
	if t.Trace, err = protojson.Marshal(trace); err != nil {
		return t, err
	}

	t.Presences = []listedPresence{}
	counts, err := call(ctx, d.deps.Fleet.Presence, presencev1.NewPresenceServiceClient, presencev1.PresenceServiceClient.Count, &presencev1.CountRequest{Topics: []string{topic}})
	if err != nil || len(counts.GetCounts()) == 0 || counts.GetCounts()[0].GetKeys() == 0 {
		return t, err
	}

	t.Count = count{counts.GetCounts()[0].GetPresences(), counts.GetCounts()[0].GetKeys()}
	t.Presence = true
	list, err := call(ctx, d.deps.Fleet.Presence, presencev1.NewPresenceServiceClient, presencev1.PresenceServiceClient.List, &presencev1.ListRequest{Topic: topic, PageSize: 4 * maxPresences})
	t.Presences = listPresences(list.GetPresences())
	return t, err
}

// listPresences combines the presences of each user. They are sorted by key.
func listPresences(presences []*presencev1.Presence) []listedPresence {
	all := []listedPresence{}
	for _, p := range presences {
		last := len(all) - 1
		if last < 0 || all[last].Key != p.GetKey() {
			if len(all) == maxPresences {
				break
			}
			all = append(all, listedPresence{Key: p.GetKey()})
			last++
		}
		all[last].Devices++

		var meta struct {
			OnlineAt json.Number `json:"online_at"` // in seconds, as Phoenix recommends
		}
		if err := json.Unmarshal([]byte(p.GetMeta()), &meta); err != nil {
			continue
		}
		if at, err := meta.OnlineAt.Int64(); err == nil {
			if since := time.Unix(at, 0).UTC(); all[last].Since == nil || since.Before(*all[last].Since) {
				all[last].Since = &since
			}
		}
	}
	return all
}

// tail sends the messages of a topic to its pages until ctx ends.
func (d *Dashboard) tail(ctx context.Context, topic string) {
	for {
		err := d.receiveMessages(ctx, topic)
		if ctx.Err() == nil {
			d.topics.publish(ctx, prefixTopic+topic, "stale", stale{time.Now(), reason(err)})
		}
		if !wait.Sleep(ctx, retryInterval) {
			return
		}
	}
}

// message is one message in the live tail.
type message struct {
	Time    time.Time `json:"time"`
	Event   string    `json:"event"`
	Payload string    `json:"payload"` // empty for binary messages
	Bytes   int       `json:"bytes"`
	Skipped int       `json:"skipped,omitempty"` // messages before this one that were not sent
}

func (d *Dashboard) receiveMessages(ctx context.Context, topic string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	conn, err := d.deps.Fleet.Router(ctx)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // the stream has ended

	stream, err := routerv1.NewRouterServiceClient(conn).Subscribe(ctx, &routerv1.SubscribeRequest{Topics: []*routerv1.TopicSubscription{{Pattern: topic}}})
	if err != nil {
		return err
	}

	second := time.Now()
	sent, skipped := 0, 0
	for {
		resp, err := stream.Recv()
		if err != nil {
			return err
		}
		m := resp.GetMessage()
		if m == nil {
			continue
		}

		if time.Since(second) >= time.Second {
			second, sent = time.Now(), 0
		}
		sent++
		if sent > tailRate {
			skipped++
			continue
		}

		text := m.GetPayload().GetJson()
		event := message{Time: time.Now(), Event: m.GetEvent(), Payload: text[:min(len(text), maxText)], Bytes: len(text) + len(m.GetPayload().GetBinary()), Skipped: skipped}
		if m.GetPublished() != nil {
			event.Time = m.GetPublished().AsTime()
		}
		d.topics.publish(ctx, prefixTopic+topic, "message", event)
		skipped = 0
	}
}

// connections describes the connections of a user.
type connections struct {
	Connections []json.RawMessage `json:"connections"`
	Endings     []json.RawMessage `json:"endings,omitempty"`
}

// joinUser returns the connections with their topics, and the latest endings.
func (d *Dashboard) joinUser(ctx context.Context, user string) (connections, error) {
	var found []*adminv1.ConnectionInfo
	all := connections{Connections: []json.RawMessage{}}
	if id, ok := strings.CutPrefix(user, "conn:"); ok {
		found = []*adminv1.ConnectionInfo{{ConnectionId: id}}
	} else {
		list, err := call(ctx, d.deps.Fleet.Router, adminv1.NewAdminServiceClient, adminv1.AdminServiceClient.ListConnections, &adminv1.ListConnectionsRequest{User: user, PageSize: maxListed})
		if err != nil {
			return connections{}, err
		}
		found = list.GetConnections()
		for _, ending := range list.GetEndings() {
			text, err := protojson.Marshal(ending)
			if err != nil {
				return all, err
			}
			all.Endings = append(all.Endings, text)
		}
	}

	for _, c := range found {
		one, err := call(ctx, d.deps.Fleet.Router, adminv1.NewAdminServiceClient, adminv1.AdminServiceClient.GetConnection, &adminv1.GetConnectionRequest{ConnectionId: c.GetConnectionId()})
		if err != nil {
			continue // the connection was closed
		}
		text, err := protojson.Marshal(one.GetConnection())
		if err != nil {
			return all, err
		}
		all.Connections = append(all.Connections, text)
	}
	return all, nil
}

// watchUser sends the connections of a user to its pages until ctx ends.
func (d *Dashboard) watchUser(ctx context.Context, user string) {
	for wait.Sleep(ctx, connectionsInterval) {
		if all, err := d.joinUser(ctx, user); err == nil {
			d.topics.publish(ctx, prefixUser+user, "connections", all)
		}
	}
}

// results of a search.
type results struct {
	Topics    []string  `json:"topics"`
	Processes []process `json:"processes"`
	Users     []string  `json:"users"`
}

type process struct {
	ID   string `json:"id"`
	Role string `json:"role"`
}

// search finds topics that begin with a text, processes that contain it, and the user
// with this name.
func (d *Dashboard) search(ctx context.Context, text string) (results, error) {
	found := results{[]string{}, []process{}, []string{}}
	nodes, err := d.deps.Fleet.nodes(ctx)
	if err != nil || text == "" {
		return found, err
	}

	for _, n := range nodes {
		if len(found.Processes) < maxFound && strings.Contains(n.id, text) {
			found.Processes = append(found.Processes, process{n.id, n.role})
		}
		if n.role != "router" {
			continue
		}
		list, err := call(ctx, n.connect, adminv1.NewAdminServiceClient, adminv1.AdminServiceClient.ListTopics, &adminv1.ListTopicsRequest{Prefix: text, PageSize: maxFound})
		if err != nil {
			continue // the topics of the other routers are useful, too
		}
		found.Topics = append(found.Topics, list.GetTopics()...)
	}

	slices.Sort(found.Topics)
	found.Topics = slices.Compact(found.Topics)
	found.Topics = found.Topics[:min(len(found.Topics), maxFound)]

	if d.knowsUser(ctx, text) {
		found.Users = append(found.Users, text)
	}
	return found, nil
}

// knowsUser reports whether a user is online, has a connection, or has had one lately.
func (d *Dashboard) knowsUser(ctx context.Context, user string) bool {
	online, err := call(ctx, d.deps.Fleet.Presence, presencev1.NewPresenceServiceClient, presencev1.PresenceServiceClient.IsOnline, &presencev1.IsOnlineRequest{Keys: []string{user}})
	if err == nil && slices.Contains(online.GetOnline(), user) {
		return true
	}

	list, err := call(ctx, d.deps.Fleet.Router, adminv1.NewAdminServiceClient, adminv1.AdminServiceClient.ListConnections, &adminv1.ListConnectionsRequest{User: user, PageSize: 1})
	if err != nil { // the page still offers to open the user
		return false
	}
	return list.GetMatched() > 0 || len(list.GetEndings()) > 0
}
