package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/pkg/wsframe"
	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/tests/cluster/internal/checker"
)

// askingHost has the backends and clients that ask for new work. No fault cuts it off.
const askingHost = "10.8.2.1"

// question is a request that a process must serve, unless a part that it needs is broken.
type question struct {
	name  string
	needs []checker.Part
	limit time.Duration
	do    func(context.Context) error
}

// ask checks that the fleet is live. After a delay, it asks each process that reports ready for each kind of new work,
// without any retry, and lets [checker.Parts] judge the responses.
func (f *faults) ask(asking *sync.WaitGroup, delay time.Duration) {
	f.asked++
	plain, kept := fmt.Sprint("plain:asked-", f.asked), fmt.Sprint("room:asked-", f.asked)
	if f.size.history == 0 {
		kept = ""
	}
	start := func(process, host string, ready func() error, all []question) {
		for _, q := range all {
			asking.Go(func() {
				time.Sleep(delay) // virtual time
				if ready() == nil {
					f.judge(process, host, q)
				}
			})
		}
	}
	for _, r := range f.routers {
		start(r.id, r.host, r.Ready, f.routerQuestions(r, plain, kept))
	}
	for _, e := range f.listed() {
		start(e.id, e.host, e.Ready, f.edgeQuestions(e, plain, kept))
	}
}

// routerQuestions uses a topic without a history, and one with a history unless that is empty.
func (f *faults) routerQuestions(r *routerNode, plain, kept string) (all []question) {
	add := func(name string, call func(context.Context, *grpc.ClientConn) error, needs ...checker.Part) {
		do := func(ctx context.Context) error {
			conn, err := f.network.dialer(askingHost)(r.grpc)
			if err != nil {
				return err
			}
			defer conn.Close()
			return call(ctx, conn)
		}
		all = append(all, question{name, append(needs, checker.Routers), checker.ResponseTime, do})
	}
	add("a publish", askPublish(plain))
	add("a subscription", f.askSubscription(plain, nil))
	add("a subscription with a token", f.askSubscription(plain, new("")))
	if kept != "" {
		add("a publish to a history", askPublish(kept), checker.Store, checker.Rules)
		add("a history", askHistory(kept), checker.Store, checker.Rules)
	}
	if f.size.presence > 0 {
		add("a presence list", askPresence, checker.Presence, checker.Edges)
	}
	return all
}

func (f *faults) edgeQuestions(e *edgeNode, plain, kept string) []question {
	needs := []checker.Part{checker.Routers, checker.Edges}
	all := []question{{"a join", needs, checker.ResponseTime, f.askJoin(e, plain, "{}")}}
	if kept != "" {
		resume := f.askJoin(e, kept, `{"_skein":{"since":null}}`)
		all = append(all, question{"a resume", append(needs, checker.Store, checker.Rules), checker.ResumeTime, resume})
	}
	return all
}

func (f *faults) judge(process, host string, q question) {
	q.limit += 2 * f.parts.Extra // for a silent owner, and then for the next one
	ctx, cancel := context.WithTimeout(f.t.Context(), q.limit)
	defer cancel()
	response := checker.Response{Began: time.Now(), Limit: q.limit, Needs: q.needs}
	if err := q.do(ctx); err != nil {
		response.Error = err.Error()
		response.Retryable = slices.Contains([]codes.Code{codes.Unavailable, codes.Aborted}, status.Code(err))
	}
	if f.network.slowSince(host, response.Began) { // a process that does not run cannot respond in time
		return
	}
	if err := f.parts.Judge(response); err != nil {
		f.t.Errorf("%s %s/%s, %s: %v", response.Began.Format("04:05.000"), f.size.site, process, q.name, err)
	}
}

func askPublish(topic string) func(context.Context, *grpc.ClientConn) error {
	return func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := routerv1.NewRouterServiceClient(conn).Publish(ctx, &routerv1.PublishRequest{Topic: topic, Event: "e"})
		return err
	}
}

func askHistory(topic string) func(context.Context, *grpc.ClientConn) error {
	return func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := routerv1.NewRouterServiceClient(conn).History(ctx, &routerv1.HistoryRequest{Topic: topic})
		return err
	}
}

func askPresence(ctx context.Context, conn *grpc.ClientConn) error {
	_, err := presencev1.NewPresenceServiceClient(conn).List(ctx, &presencev1.ListRequest{Topic: "presence:lobby"})
	return err
}

// askSubscription counts as served when it is confirmed. Between working routers, it must then also deliver a message,
// or end with a notice.
func (f *faults) askSubscription(topic string, token *string) func(context.Context, *grpc.ClientConn) error {
	return func(ctx context.Context, conn *grpc.ClientConn) error {
		began := time.Now()
		request := &routerv1.SubscribeRequest{Topics: []*routerv1.TopicSubscription{{Pattern: topic}}, ResumeToken: token}
		stream, err := routerv1.NewRouterServiceClient(conn).Subscribe(ctx, request)
		if err != nil {
			return err
		}
		if _, err := stream.Recv(); err != nil || f.parts.Broken(checker.Routers, began) {
			return err
		}
		if err := askPublish(topic)(ctx, conn); err != nil {
			return err
		}
		for {
			response, err := stream.Recv()
			if response.GetMessage() != nil || status.Code(err) == codes.Aborted || f.parts.Broken(checker.Routers, began) {
				return nil
			}
			if err != nil {
				return err
			}
		}
	}
}

// askJoin reports the temporary errors of the client protocol, and a closed socket, as UNAVAILABLE.
func (f *faults) askJoin(e *edgeNode, topic, params string) func(context.Context) error {
	return func(ctx context.Context) error {
		reason, err := f.joinOnce(ctx, e, topic, params)
		switch {
		case err != nil || slices.Contains([]string{"unavailable", "overloaded", "timeout"}, reason):
			return status.Error(codes.Unavailable, cmp.Or(reason, fmt.Sprint(err)))
		case reason != "":
			return errors.New(reason)
		}
		return nil
	}
}

// joinOnce returns the reason of a rejection, or "".
func (f *faults) joinOnce(ctx context.Context, e *edgeNode, topic, params string) (reason string, _ error) {
	conn, err := f.network.dial(ctx, askingHost, e.clients)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	read, err := upgrade(conn)
	if err != nil {
		return "", err
	}
	join := fmt.Appendf(nil, `["1","1",%q,"phx_join",%s]`, topic, params)
	conn.Write(wsframe.AppendClient(nil, wsframe.Text, true, [4]byte{}, join))
	for {
		_, frame, err := readFrame(read)
		if err != nil {
			return "", err
		}
		var event string
		var reply struct {
			Status   string
			Response struct{ Reason string }
		}
		if json.Unmarshal(frame, &[]any{nil, nil, nil, &event, &reply}) != nil || event != "phx_reply" {
			continue
		}
		if reply.Status != "ok" {
			return cmp.Or(reply.Response.Reason, reply.Status), nil
		}
		return "", nil
	}
}
