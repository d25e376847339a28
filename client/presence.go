package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	presencev1 "github.com/skein-mesh/skein/proto/gen/skein/presence/v1"
)

// Presence is one channel of an online user. A user with two devices in a topic has two
// presences with the same key.
type Presence struct {
	Key  string          // identifies the user, such as a user id
	Ref  string          // unique in the fleet; changes with each update of the presence
	Meta json.RawMessage // data about the user, a JSON object
}

func newPresences(all []*presencev1.Presence) []Presence {
	presences := make([]Presence, 0, len(all))
	for _, p := range all {
		presences = append(presences, Presence{p.GetKey(), p.GetRef(), json.RawMessage(p.GetMeta())})
	}
	return presences
}

// ListPresences returns the online users of a topic, sorted by key.
func (c *Client) ListPresences(ctx context.Context, topic string) ([]Presence, error) {
	ctx, cancel := c.bounded(ctx, DefaultTimeout)
	defer cancel()

	var all []Presence
	req := &presencev1.ListRequest{Topic: topic}
	for {
		resp, err := call(ctx, c, idempotent, router.List, req)
		if err != nil {
			return nil, fmt.Errorf("list the online users of %q: %w", topic, err)
		}

		all = append(all, newPresences(resp.GetPresences())...)
		req.PageToken = resp.GetNextPageToken()
		if req.GetPageToken() == "" {
			return all, nil
		}
	}
}

// PresenceCount is the number of online users of a topic.
type PresenceCount struct {
	Topic     string
	Users     uint32 // different keys
	Presences uint32 // channels
}

// CountPresences returns the number of online users of each topic, in the order of the
// topics. One call accepts up to 1,000 topics.
func (c *Client) CountPresences(ctx context.Context, topics ...string) ([]PresenceCount, error) {
	resp, err := call(ctx, c, idempotent, router.Count, &presencev1.CountRequest{Topics: topics})
	if err != nil {
		return nil, fmt.Errorf("count online users: %w", err)
	}

	var counts []PresenceCount
	for _, n := range resp.GetCounts() {
		counts = append(counts, PresenceCount{n.GetTopic(), n.GetKeys(), n.GetPresences()})
	}
	return counts, nil
}

// Online returns those of the given users who are online in any topic. One call accepts up
// to 1,000 keys.
func (c *Client) Online(ctx context.Context, keys ...string) ([]string, error) {
	resp, err := call(ctx, c, idempotent, router.IsOnline, &presencev1.IsOnlineRequest{Keys: keys})
	if err != nil {
		return nil, fmt.Errorf("find online users: %w", err)
	}
	return resp.GetOnline(), nil
}

// PresenceChange is the list of the online users of a topic, or a change of it.
type PresenceChange struct {
	Complete bool       // Joins lists all presences, and replaces all earlier changes
	Joins    []Presence // new presences
	Leaves   []Presence // removed presences; an updated one is in both lists
}

// WatchPresences returns the online users of a topic, and then each change. After an
// interruption it continues with the complete list, so nothing is lost. It ends when ctx
// ends, or with an error if it is invalid or not allowed. If it keeps failing, it logs a
// warning with the default logger of package slog.
func (c *Client) WatchPresences(ctx context.Context, topic string) iter.Seq2[PresenceChange, error] {
	return func(yield func(PresenceChange, error) bool) {
		interrupted := func(err error, failures int) error {
			c.warnOnce(ctx, failures, fmt.Errorf("watch the online users of %q: %w", topic, err))
			return nil
		}
		err := c.follow(ctx, interrupted, func(r router) (bool, error) { return watch(ctx, r, topic, yield) })
		if err != nil {
			yield(PresenceChange{}, fmt.Errorf("watch the online users of %q %w", topic, err))
		}
	}
}

// watch watches a topic once. active reports whether the router sent the complete list.
func watch(ctx context.Context, r router, topic string, yield func(PresenceChange, error) bool) (active bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	stream, err := r.Watch(ctx, &presencev1.WatchRequest{Topic: topic})
	if err != nil {
		return false, err
	}

	var change PresenceChange
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return active, status.Error(codes.Unavailable, "the router ended the stream")
		}
		if err != nil {
			return active, err
		}

		change.Complete = resp.GetState()
		change.Joins = append(change.Joins, newPresences(resp.GetJoins())...)
		change.Leaves = append(change.Leaves, newPresences(resp.GetLeaves())...)
		if resp.GetMore() {
			continue
		}

		active = true
		wantsMore := yield(change, nil)
		if !wantsMore {
			return active, errStopped
		}
		change = PresenceChange{}
	}
}
