package session

import (
	"bytes"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/grant"
	"github.com/skein-mesh/skein/pkg/namespace"
	"github.com/skein-mesh/skein/pkg/phx"
	"github.com/skein-mesh/skein/pkg/wsframe"
)

// This file follows a push from top to bottom. [pushState.decide] selects what happens
// to it, and [Session.push] executes that. If a handler decides, its response passes
// [pendingPush.decide] and [Channel.respond] in push_handler.go. The decisions have no side
// effects.

// pushStep is what happens to a push.
type pushStep uint8

const (
	pushRelay pushStep = iota // the topic receives it as a broadcast, then the client gets a reply
	pushCall                  // the handler decides
	pushTrack                 // the entry in the presence list changes
	pushDeny                  // the client gets an error
	pushCrash                 // the channel ends with phx_error: a Phoenix channel would raise
)

// pushState contains the data for the decision about a push, except for the message.
type pushState struct {
	ns       *namespace.Namespace
	topic    string
	client   channel.Connection
	grant    *grant.Grant
	realtime realtime
	listed   bool      // the namespace has a presence list
	entry    *Presence // of the channel in that list; nil for none
	user     string    // for the verified sender
}

// pushEffects contains the selected step and its data.
type pushEffects struct {
	step      pushStep
	broadcast channel.Broadcast // pushRelay: without trace, and without payload if that is unchanged
	presence  presenceChange    // pushTrack; pushCall: if the handler replies ok
	reason    string            // pushDeny
}

func deny(why error) pushEffects { return pushEffects{step: pushDeny, reason: reason(why)} }

func (p *pushState) rules() rules { return rulesOf(p.ns, p.topic) }

func (p *pushState) supabase() bool { return p.ns.Dialect == namespace.DialectSupabase }

func (p *pushState) decide(event string, m phx.Message) pushEffects {
	switch err := p.rules().mayPush(p.grant); {
	case channel.ValidateEvent(eventOf(event, m)) != nil: // reserved for the protocol, or not a string
		return pushEffects{step: pushCrash}
	case event == eventUpdatePresence:
		return p.decideUpdate(m)
	case err != nil:
		return deny(err)
	case p.supabase():
		return p.decideSupabase(event, m)
	}
	return p.decideEvent(event, m)
}

// decideEvent decides about an event of the application, in every dialect.
func (p *pushState) decideEvent(event string, m phx.Message) pushEffects {
	b := channel.Broadcast{Topic: p.topic, Event: event, Binary: m.Binary, Payload: m.Payload}
	switch {
	case channel.ServerOwns(event, p.supabase()):
		return deny(errServerEvent)
	case !p.ns.AllowsEvent(eventName(p.ns, b)):
		return deny(errEventDenied)
	case p.ns.Push == namespace.PushHandler:
		return pushEffects{step: pushCall}
	case !m.Object && !m.Binary || b.Validate() != nil:
		return pushEffects{step: pushCrash}
	}
	if p.supabase() && !p.realtime.self || !p.supabase() && p.ns.Push == namespace.PushRelayOthers {
		b.Except = p.client
	}
	markHistory(p.ns, &b)
	var err error
	if b.Payload, err = p.withSender(m); err != nil {
		return deny(err)
	}
	return pushEffects{step: pushRelay, broadcast: b}
}

// markHistory sets whether the history stores b. ns is nil if its topic has no namespace.
func markHistory(ns *namespace.Namespace, b *channel.Broadcast) {
	if ns != nil && ns.History.Enabled() {
		b.SkipHistory = ns.SkipsHistory(eventName(ns, *b))
		b.Durable = !b.SkipHistory
	}
}

const errNoFields ruleError = "payload must be a JSON object"

// withSender returns the payload with the verified sender, or nil if the namespace does not
// add one.
func (p *pushState) withSender(m phx.Message) ([]byte, error) {
	if p.ns.Sender == "" {
		return nil, nil
	}
	payload, sender := m.Payload, phx.Null
	if p.supabase() {
		payload = phx.Members(payload, "payload")[0]
	}
	if m.Binary || payload != nil && !isObject(payload) {
		return nil, errNoFields
	}
	if p.user != "" {
		sender = phx.Text(p.user)
	}
	payload = phx.WithMember(payload, p.ns.Sender, []byte(sender))
	if p.supabase() {
		payload = phx.WithMember(m.Payload, "payload", payload)
	}
	return payload, nil
}

// push handles an event of the client.
func (s *Session) push(c *Channel, event string, m phx.Message) {
	state := pushState{ns: c.ns, topic: c.topic, client: s.connection(), listed: s.shared.Presence != nil}
	if c.extra != nil {
		state.grant, state.realtime, state.entry = c.extra.grant.Load(), c.extra.realtime, c.extra.entry.Load()
	}
	if c.ns.Sender != "" {
		state.user = c.caller().User
	}
	switch do := state.decide(event, m); do.step {
	case pushRelay:
		s.relay(c, do.broadcast, m, c.noReply(event))
	case pushCall:
		s.callHandler(c, event, m, do.presence)
	case pushTrack:
		s.shared.counts.add(pushed)
		s.shared.Hub.IfSubscribed(c.topic, c, func() {
			c.updatePresence(do.presence)
			s.conn.Send(c.version().OK(c.ref, m.Ref, m.Topic))
		})
	case pushDeny:
		s.shared.counts.add(pushDenied)
		if !c.noReply(event) {
			c.send(c.version().Refusal(c.ref, m.Ref, m.Topic, do.reason))
		}
	case pushCrash:
		s.crash(c, m)
	}
}

// relay publishes a push. The mesh acknowledges it after it has delivered the broadcast
// to this client.
func (s *Session) relay(c *Channel, b channel.Broadcast, m phx.Message, noReply bool) {
	if b.Payload == nil {
		b.Payload = bytes.Clone(m.Payload)
	}
	b.Trace = s.who().trace
	ref, topic := m.Ref, m.Topic
	s.shared.counts.add(pushed)
	s.unanswered.Add(1)
	c.retain()
	s.shared.Mesh.Publish(b, func(err error) {
		reply := c.version().OK(c.ref, ref, topic)
		if err != nil {
			reply = c.version().Refusal(c.ref, ref, topic, reason(err))
			c.session.shared.counts.add(pushFailed)
		}
		if !noReply {
			c.reply(reply)
		}
		c.session.answered(0)
		c.release()
	})
	s.throttle()
}

// reply sends the reply to a push, unless the channel has ended.
func (c *Channel) reply(f wsframe.Frame) {
	if !c.send(f) {
		c.session.shared.counts.add(unreplied)
	}
}
