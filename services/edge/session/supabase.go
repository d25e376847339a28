package session

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
)

// This file contains the joins of Supabase clients. supabase_push.go and supabase_token.go
// contain their other messages.

// realtime is the channel configuration that a Supabase client sends in its join.
type realtime struct {
	self     bool   // it receives its own broadcasts
	ack      bool   // it receives replies to its broadcasts
	presence bool   // it receives the presence list
	token    uint32 // checksum of its latest access token; owned by the connection's reader
	key      string // its presence key
}

// newRealtime reads the params of a join. Missing or invalid values get the defaults of
// Supabase.
func newRealtime(params []byte) realtime {
	config := phx.Members(params, "config")[0]
	values := find(config, "broadcast.self", "broadcast.ack", "presence.enabled", "presence.key")
	r := realtime{
		self:     string(values[0]) == "true",
		ack:      string(values[1]) == "true",
		presence: string(values[2]) != "false",
		token:    checksum(tokenOf(params, true)),
		key:      keyText(values[3]),
	}
	if r.key == "" {
		r.key = newUUID()
	}
	return r
}

// newUUID returns a random UUID (RFC 9562, version 4).
func newUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never returns an error
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// supabaseTopic returns the topic for a join of a channel's name. It fails if the client
// requests a feature that Skein does not have.
func supabaseTopic(ns *namespace.Namespace, name string, params []byte) (string, error) {
	config := phx.Members(params, "config")[0]
	values := find(config, "postgres_changes", "broadcast.replication_ready", "broadcast.replay", "private")
	switch {
	case strings.HasSuffix(name, channel.PrivateSuffix):
		return "", ruleError("the name of a channel must not end with " + channel.PrivateSuffix)
	case requested(values[0]):
		return "", ruleError("postgres_changes is not supported")
	case requested(values[1]):
		return "", ruleError("replication_ready is not supported")
	case requested(values[2]) && !ns.History.Enabled():
		return "", ruleError("replay is not supported in a namespace without a history")
	case requested(values[3]):
		name += channel.PrivateSuffix
	}
	return name, channel.ValidateTopic(name)
}

// requested reports whether an option is neither empty nor off. An unusual value for
// "private" must not select the public channel.
func requested(value []byte) bool {
	return !slices.Contains([]string{"", "null", "false", "0"}, strings.Trim(string(value), "[]{}\" \t\r\n"))
}

// nameOf is the reverse of [supabaseTopic].
func nameOf(topic string, supabase bool) string {
	if supabase {
		return strings.TrimSuffix(topic, channel.PrivateSuffix)
	}
	return topic
}

// supabaseReply adds the subscribed table changes to the reply to a join. The list is always
// empty, but the Swift and Kotlin clients recognize a successful join by it.
func supabaseReply(p Payload) (Payload, error) {
	data, err := p.payload()
	if err != nil || p.Binary || !isObject(data) {
		return p, ruleError("the reply of the handler must be a JSON object")
	}
	return Payload{Data: phx.WithMember(data, "postgres_changes", []byte("[]"))}, nil
}

// supabaseOwnerWait is the maximum time for which a join waits for the owner of its topic.
// The Flutter client repeats a join after 2 s, and then leaves the channel permanently.
const supabaseOwnerWait = 1500 * time.Millisecond

// limitOwnerWait fails the join of a Supabase client if the hub does not confirm it soon.
func (c *Channel) limitOwnerWait() {
	if c.format.Supabase {
		c.join.deadline = time.AfterFunc(supabaseOwnerWait, func() { c.continueJoin(joinResult{err: channel.ErrUnavailable}) })
	}
}
