package cluster

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	payloadv1 "github.com/skein-mesh/skein/proto/gen/skein/payload/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
)

// ban is one call that ends the access of a user, or of everybody, to a few topics.
type ban struct {
	kind    banKind
	user    string
	topics  []string // with several owners, usually
	sockets map[*edgeNode]*client
}

type banKind string

const (
	disconnectUser banKind = "disconnect the user"
	closeTopic     banKind = "close the user's topic"
	closePrefix    banKind = "close the user's prefix"
	closeForAll    banKind = "close a prefix for its guests"
)

func newBan(kind banKind, user string) *ban {
	b := &ban{kind: kind, user: user, sockets: map[*edgeNode]*client{}}
	for i := range 3 {
		b.topics = append(b.topics, fmt.Sprint("ban:", user, ":", i))
	}
	if kind == closeTopic {
		b.topics = b.topics[:1]
	}
	return b
}

// connectAs opens a socket for a user, or for a guest if user is empty. It returns nil if the edge refuses it.
func (c *fleet) connectAs(e *edgeNode, user string) *client {
	raw, err := c.network.dial(c.t.Context(), "10.9.9.9", e.clients)
	if err != nil {
		return nil
	}

	request := handshake
	if user != "" {
		request = strings.Replace(request, "?", "?token="+tokenOf(c.t, user)+"&", 1)
	}
	fmt.Fprint(raw, request)
	read := bufio.NewReader(raw)
	resp, err := http.ReadResponse(read, nil)
	if err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		raw.Close()
		return nil
	}
	return c.newClient(raw, read)
}

// connect gives each edge a socket that the ban concerns. It does not wait for the joins.
func (b *ban) connect(c *fleet, edges ...*edgeNode) {
	user := b.user
	if b.kind == closeForAll {
		user = ""
	}

	for _, e := range edges {
		if old := b.sockets[e]; old != nil && old.alive() {
			continue
		}
		socket := c.connectAs(e, user)
		if socket == nil {
			continue
		}

		if b.kind == disconnectUser { // the topics are open, so a join after a close would be right to succeed
			socket.rejoinAfterErrors()
		}
		for _, topic := range b.topics {
			socket.send(topic, "phx_join", "{}")
		}
		b.sockets[e] = socket
	}
}

// rejoin repeats the joins on the sockets that a disconnect should have closed, in case that they have failed.
func (b *ban) rejoin() {
	if b.kind != disconnectUser {
		return
	}
	for _, socket := range b.sockets {
		for _, topic := range b.topics {
			socket.send(topic, "phx_join", "{}")
		}
	}
}

// through calls f with the API of a router, for at most a few seconds.
func through(c *fleet, r *routerNode, f func(context.Context, routerv1.RouterServiceClient) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()

	conn, err := c.network.dialer("10.8.0.5")(r.grpc)
	if err != nil {
		return err
	}
	defer conn.Close()
	return f(ctx, routerv1.NewRouterServiceClient(conn))
}

// call makes one attempt.
func (b *ban) call(c *fleet, r *routerNode) error {
	return through(c, r, func(ctx context.Context, api routerv1.RouterServiceClient) (err error) {
		req := &routerv1.CloseChannelsRequest{
			Topic: "ban:" + b.user + ":*", Target: &routerv1.CloseChannelsRequest_User{User: b.user},
		}
		switch b.kind {
		case disconnectUser:
			user := &routerv1.DisconnectRequest_User{User: b.user}
			_, err = api.Disconnect(ctx, &routerv1.DisconnectRequest{Target: user})
			return err
		case closeTopic:
			req.Topic = b.topics[0]
		case closeForAll:
			req.Target = &routerv1.CloseChannelsRequest_AllUsers{AllUsers: true}
		case closePrefix:
		}
		_, err = api.CloseChannels(ctx, req)
		return err
	})
}

// publish sends an event to each topic of the ban.
func (b *ban) publish(c *fleet, r *routerNode, event string) error {
	return through(c, r, func(ctx context.Context, api routerv1.RouterServiceClient) error {
		payload := &payloadv1.Payload{Kind: &payloadv1.Payload_Json{Json: "{}"}}
		for _, topic := range b.topics {
			_, err := api.Publish(ctx, &routerv1.PublishRequest{Topic: topic, Event: event, Payload: payload})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// received reports whether the socket at an edge has an event of any topic.
func (b *ban) received(e *edgeNode, event string) bool {
	return slices.ContainsFunc(b.topics, func(topic string) bool { return len(b.sockets[e].payloads(topic, event)) > 0 })
}

// banJudge bans users during a partition. It has its own random numbers and never lets the plan wait, so a seed draws
// the same steps at the same times with and without it.
//
// After a successful call, no old socket may receive what is published through that router, nor what is published
// anywhere once the fleet is whole again. The second rule has the one excuse of docs/reference/delivery-exceptions.md#machines-and-networks: all
// processes that knew of the call have ended on the other side of a partition.
type banJudge struct {
	*divided

	random *rand.Rand
	calls  sync.WaitGroup
	next   *ban // its sockets are older than the latest step
	begun  []*judgedBan
}

type judgedBan struct {
	*ban

	router *routerNode
	apart  map[*edgeNode]bool // of all edges at that time

	// The goroutine of the call sets these.
	succeeded bool
	passedOn  bool // the router has run for long enough to send its tally to its edges
}

func newBanJudge(d *divided) *banJudge {
	j := &banJudge{divided: d, random: rand.New(rand.NewPCG(d.size.seed, 15))}
	j.prepare()
	return j
}

func (j *banJudge) prepare() {
	kind := pick(j.random, disconnectUser, disconnectUser, disconnectUser, closeTopic, closePrefix, closeForAll)
	j.next = newBan(kind, fmt.Sprint("u", len(j.begun)))
	j.next.connect(j.fleet, j.edges...)
}

// banSoon makes a call through any router within the next seconds.
func (j *banJudge) banSoon() {
	b := &judgedBan{ban: j.next, router: pick(j.random, j.routers...), apart: map[*edgeNode]bool{}}
	b.connect(j.fleet, j.edges...)
	for _, e := range j.edges {
		b.apart[e] = j.sides[e.host]+j.sides[b.router.host] == near+far
	}
	j.begun = append(j.begun, b)
	j.prepare()

	const joinTime = 100 * time.Millisecond
	delay := joinTime + time.Duration(j.random.Int64N(int64(12*time.Second)))
	j.calls.Go(func() {
		time.Sleep(delay) // virtual time
		j.attempt(b)
	})
}

func (j *banJudge) attempt(b *judgedBan) {
	err := b.call(j.fleet, b.router)
	j.log(b.kind, b.user, "at", b.router.id, "returns", err)
	if err != nil {
		return
	}

	b.succeeded = true
	if err := b.publish(j.fleet, b.router, "after the call"); err != nil {
		j.log("the publish after it returns", err)
	}
	time.Sleep(2 * time.Second) // virtual time
	b.passedOn = !j.network.isUnplugged(b.router.host) && b.router.Ready() == nil
}

// isRemembered reports whether a process that knows of the call still runs.
func (j *banJudge) isRemembered(b *judgedBan) bool {
	isWitness := func(e *edgeNode) bool {
		apart, existed := b.apart[e]
		return existed && !apart && b.passedOn
	}
	return slices.Contains(j.routers, b.router) || slices.ContainsFunc(j.edges, isWitness)
}

// verdict needs a fleet that has recovered.
func (j *banJudge) verdict() {
	j.t.Helper()
	j.calls.Wait()
	held := slices.DeleteFunc(slices.Clone(j.begun), func(b *judgedBan) bool { return !b.succeeded })
	if len(held) == 0 {
		return
	}

	time.Sleep(2 * time.Second) // virtual time: a tally can need a heartbeat to a router, and one to an edge
	for _, b := range held {
		b.rejoin()
	}
	time.Sleep(time.Second) // virtual time

	for _, b := range held {
		eventually(j.t, time.Minute, "a publish succeeds", func() bool {
			return b.publish(j.fleet, pick(j.random, j.routers...), "at the end") == nil
		})
	}
	time.Sleep(time.Second) // virtual time

	for _, b := range held {
		for e := range b.sockets {
			excused := b.apart[e] && !j.isRemembered(b)
			for event, judged := range map[string]bool{"after the call": true, "at the end": !excused} {
				if judged && b.received(e, event) {
					j.t.Errorf("%q has succeeded for %s at %s, but the socket at %s has received the message %s",
						b.kind, b.user, b.router.id, e.id, event)
				}
			}
		}
	}
}
