package topiclog

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/follow"
	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
	"github.com/skein-mesh/skein/services/router/internal/ownership"
)

// latest returns the events that a join with replay receives, and the position before them.
func (r *router) latest(t *testing.T, topic string) (events string, before channel.Position) {
	t.Helper()
	page, err := r.Read(&meshv1.ReadHistoryRequest{Topic: topic, Latest: 100})(t.Context())
	equal(t, "the error", err, nil)
	var all []string
	for _, b := range page.GetMessages() {
		equal(t, "the epoch of a message", b.GetEpoch(), page.GetEpoch())
		all = append(all, b.GetEvent())
	}
	return strings.Join(all, " "), channel.Position{Epoch: page.GetEpoch(), Offset: page.GetOffset() - uint64(len(all))}
}

func TestDoubtEndsTheCursorsAndKeepsTheMessages(t *testing.T) {
	for name, doubt := range map[string]func(*fleet) *router{
		"the log is read": func(f *fleet) *router {
			f.routers[0].Logs.Doubt()
			return f.routers[0]
		},
		"it moves afterwards": func(f *fleet) *router {
			f.routers[0].Logs.Doubt()
			defer f.run(5 * tick)
			return f.moveTo(1)
		},
		"it is on its way to the router that doubts": func(f *fleet) *router {
			owner := f.moveTo(1)
			owner.Logs.Doubt()
			f.run(5 * tick)
			return owner
		},
	} {
		f := newFleet(Config{Limits: all}, Config{Limits: all})
		first, last := f.routers[0].publish("t", "a", 1), f.routers[0].publish("t", "b", 1)
		owner := doubt(f)
		equal(t, name+": an earlier cursor", owner.after("t", first), "lost")
		equal(t, name+": the cursor of the last message", owner.after("t", last), "lost")
		events, before := owner.latest(t, "t")
		equal(t, name+": the replay", events, "a b")
		equal(t, name+": followers recognize the epoch", follow.Renewed(last.Epoch, before.Epoch), true)
		equal(t, name+": the offset of a retry", owner.publish("t", "b", 1).Offset, last.Offset)
		owner.publish("t", "c", 1)
		equal(t, name+": a cursor of the replay", owner.after("t", before), "a b c")
	}
}

func TestNewSubscriberBeginsAfterADoubt(t *testing.T) {
	r := newFleet(Config{Limits: all}).routers[0]
	at := r.publish("t", "a", 1)
	r.Logs.Doubt()

	head, _ := r.Head("t")
	equal(t, "the head", head, channel.Position{Epoch: follow.Renew(at.Epoch), Offset: at.Offset})
}

func TestDoubtReachesTheSubscribersOfAQuietTopic(t *testing.T) {
	f := newFleet(Config{Limits: all})
	r := f.routers[0]
	at := r.publish("t", "a", 1)
	bytes := r.Stats().Bytes
	r.Logs.Doubt()
	f.run(trimTime + time.Second)
	equal(t, "the head", r.announced["t"], channel.Position{Epoch: follow.Renew(at.Epoch), Offset: at.Offset})
	equal(t, "the bytes", r.Stats().Bytes, bytes)
	f.run(usual.TTL - trimTime)
	events, _ := r.latest(t, "t")
	equal(t, "the messages after their usual time", events, "")
}

// appendBehind adds a message to the store, of which the router learns nothing.
func (s *store) appendBehind(topic string) channel.Position {
	_, at := s.log(topic).Append(message(topic, "behind", 0).GetBroadcast(), "", time.Time{})
	return at
}

func TestAppendThatArrivesAfterItsErrorIsAnnounced(t *testing.T) {
	s := &store{err: errors.New("no response")}
	f := newFleet(Config{Limits: all, Store: s})
	r := f.routers[0]
	f.run(time.Minute)
	r.publish("t", "a", 0)
	f.run(tick)
	s.err = nil
	f.run(time.Second) // the head was read meanwhile
	late := s.appendBehind("t")
	f.run(LateTime + 2*roundInterval)
	equal(t, "the head", r.announced["t"], late)
}

func TestAppendOfAnotherOwnerIsAnnounced(t *testing.T) {
	for name, c := range map[string]struct {
		fail  func(f *fleet, r *router)
		delay time.Duration // until the append
	}{
		"it has not released the topic": {func(f *fleet, r *router) { r.config.Owners.Unreleased = f.now }, 4 * time.Second},
		"it is unreachable":             {func(_ *fleet, r *router) { r.config.Members.Suspect("1") }, time.Minute},
		"gossip has dropped it": {func(f *fleet, r *router) {
			r.config.Members.Now = func() time.Time { return f.now }
			r.config.Members.Set([]*meshv1.Member{r.config.Members.Router("0")})
		}, time.Minute},
	} {
		s := &store{}
		f := newFleet(Config{Limits: all, Store: s}, Config{Limits: all, Store: s})
		r := f.routers[0]
		r.subscribed["t"] = true
		f.run(time.Minute)
		c.fail(f, r)
		f.run(c.delay)
		other := s.appendBehind("t")
		f.run(c.delay/3 + tick)
		equal(t, name+": the head", r.announced["t"], other)
	}
}

func TestNewOwnerBeginsNoLogWhileTheOldOneMayArrive(t *testing.T) {
	f := newFleet(Config{Limits: all}, Config{Limits: all})
	at := f.routers[0].publish("t", "a", 0)
	f.rate = 0
	owner := f.moveTo(1)
	f.run(KeepTime / 2)
	equal(t, "meanwhile", owner.after("t", at), "waits")
	f.rate = 10
	f.run(5 * tick)
	equal(t, "afterwards", owner.after("t", at), "")
	equal(t, "copies at the previous owner", len(f.routers[0].memory.groups[ring.Group("t")].logs), 0)
}

func TestCursorOfACrashedOwnerIsNotContinued(t *testing.T) {
	at := newFleet(Config{Limits: all}).routers[0].publish("t", "a", 0)
	next := newFleet(Config{Limits: all}).routers[0]
	next.publish("t", "b", 0)
	next.publish("t", "c", 0)
	equal(t, "the cursor", next.after("t", at), "lost")
}

func TestLogThatArrivesAfterAReloadIsNotContinued(t *testing.T) {
	f := newFleet(Config{Limits: all}, Config{})
	at := f.routers[0].publish("t", "a", 0)
	f.rate = 0
	owner := f.moveTo(1)
	f.run(tick)
	owner.publish("t", "without a history", 0)
	owner.Reload(all, f.routers[0].config.Rules)
	f.rate = 10
	f.run(WaitTime + time.Second)
	equal(t, "the cursor", owner.after("t", at), "lost")
}

func TestNoLogBeginsBeforeACutOffRouterHasStopped(t *testing.T) {
	f := newFleet(Config{Limits: all}, Config{Limits: all})
	r := f.routers[1]
	r.config.Members.Now = func() time.Time { return f.now }
	r.config.Members.Set([]*meshv1.Member{r.config.Members.Router("1")})
	r.adopt(f.now, "1")
	f.run(ownership.SilenceTime)
	equal(t, "ready while the other router may order", r.Ready("t"), false)
	f.run(ownership.YieldTime - ownership.SilenceTime)
	equal(t, "ready afterwards", r.Ready("t"), true)
}

func TestFormerOwnerReportsItsDoubtsBeforeItReleasesTheTopic(t *testing.T) {
	for _, untilMove := range []time.Duration{0, tick, time.Minute} {
		s := &store{err: errors.New("no response")}
		f := newFleet(
			Config{Limits: all, Store: s},
			Config{Limits: all, Store: &store{}})
		r := f.routers[0]
		r.publish("t", "a", 0)
		f.run(untilMove)
		f.moveTo(1)
		for r.AppendsForOthers() {
			f.run(tick)
		}
		equal(t, "a doubt before the release", len(r.events) > 0, true)
		r.events = nil
		f.run(time.Minute)
		r.Reassign()
		s.err = nil
		f.run(time.Minute)
		equal(t, "the later events", strings.Join(r.events, " "), "")
	}
}
