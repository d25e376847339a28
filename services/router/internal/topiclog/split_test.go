package topiclog

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/skein-mesh/skein/pkg/channel"
	"github.com/skein-mesh/skein/pkg/ring"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

func TestRouterThatWasCutOffLearnsOfMessagesWhoseLogHasEnded(t *testing.T) {
	f := newFleet(Config{Limits: all}, Config{Limits: all})
	cutOff, other := f.routers[0], f.routers[1]
	busy, quiet := cutOff.publish("busy", "first", 1), cutOff.publish("quiet", "first", 1)
	other.config.Owners.Adopt(ring.New(ring.Member{ID: "1"}), f.now)
	other.Reassign()
	f.run(2 * WaitTime)
	other.publish("busy", "missed", 1)
	other.Interrupt(ring.Group("busy"))
	other.Connected("0")
	f.run(5 * tick)
	equal(t, "the cursor of the busy topic", cutOff.after("busy", busy), "lost")
	equal(t, "the cursor of the quiet topic", cutOff.after("quiet", quiet), "")
}

// The peer has started during a partition, so the other router has never lost it.
func TestStrangerLearnsOfMessagesWhoseLogHasEnded(t *testing.T) {
	for state, want := range map[meshv1.State]string{meshv1.State_STATE_READY: "lost", meshv1.State_STATE_JOINING: ""} {
		f := newFleet(Config{Limits: all}, Config{Limits: all})
		stranger, other := f.routers[0], f.routers[1]
		busy, quiet := stranger.publish("busy", "first", 1), stranger.publish("quiet", "first", 1)

		other.config.Members.Set([]*meshv1.Member{
			{Id: "0", Incarnation: 2, Role: meshv1.Role_ROLE_ROUTER, State: state},
			{Id: "1", Role: meshv1.Role_ROLE_ROUTER, State: meshv1.State_STATE_READY},
		})
		other.config.Owners.Adopt(ring.New(ring.Member{ID: "1"}), f.now)
		other.Reassign()
		f.run(2 * WaitTime)
		other.publish("busy", "missed", 1)
		other.Interrupt(ring.Group("busy"))

		other.Connected("0")
		f.run(5 * tick)
		equal(t, state.String()+": the cursor of the busy topic", stranger.after("busy", busy), want)
		equal(t, state.String()+": the cursor of the quiet topic", stranger.after("quiet", quiet), "")
	}
}

func TestLogThatOvertakesTheListEnds(t *testing.T) {
	f := newFleet(Config{Limits: all}, Config{Limits: all})
	cutOff, other := f.routers[0], f.routers[1]
	busy, quiet := cutOff.publish("busy", "first", 1), cutOff.publish("quiet", "first", 1)
	other.config.Peers.SetLink("0", nil, f.now)
	other.adopt(f.now, "1")
	f.run(2 * WaitTime)
	other.publish("busy", "missed", 1)
	other.Interrupt(ring.Group("busy"))

	cutOff.adopt(f.now, "1")
	f.run(2 * WaitTime)
	equal(t, "the cursor of the busy topic", other.after("busy", busy), "lost")
	equal(t, "the cursor of the quiet topic", other.after("quiet", quiet), "")
}

// Routers 0 and 1 have both written a topic. Router 2 joins as their partition heals, and gets the log of router 0
// before that one has the list of router 1.
func TestLogThatMovesToANewRouterBeforeTheListEnds(t *testing.T) {
	merged := ring.New(ring.Member{ID: "0"}, ring.Member{ID: "1"}, ring.Member{ID: "2"})
	var moving []string
	for i := 0; len(moving) < 2; i++ {
		if topic := "room:" + strconv.Itoa(i); merged.Owner(topic) == "2" {
			moving = append(moving, topic)
		}
	}
	busy, quiet := moving[0], moving[1]

	for name, test := range map[string]struct {
		before  func(near, far *router)
		hasList bool // the list reaches router 0 in the end
	}{
		"the list ends the far log": {hasList: true},
		"the near router exits":     {},
		"a list of groups ends the far log, and the near router exits": {
			before: func(near, _ *router) { near.fillListOf(ring.Group(busy)) },
		},
		"the far log is gone": {
			before:  func(_, far *router) { far.Interrupt(ring.Group(busy)) },
			hasList: true,
		},
		"it is gone, and the list has its group": {
			before: func(_, far *router) {
				far.fillListOf(ring.Group(busy))
				far.publish(busy, "missed too", 1)
				far.Interrupt(ring.Group(busy))
			},
			hasList: true,
		},
	} {
		f := newFleet(Config{Limits: all}, Config{Limits: all}, Config{Limits: all})
		near, far, added := f.routers[0], f.routers[1], f.routers[2]
		quietCursor := near.publish(quiet, "first", 1)

		near.adopt(f.now, "0", "1")
		near.config.Peers.SetLink("1", nil, f.now)
		near.adopt(f.now, "0")
		far.config.Peers.SetLink("0", nil, f.now)
		far.config.Peers.SetLink("2", nil, f.now)
		far.adopt(f.now, "1")
		f.run(2 * WaitTime)

		far.publish(busy, "missed", 1)
		if test.before != nil {
			test.before(near, far)
		}
		busyCursor := near.publish(busy, "near", 1)

		for _, r := range f.routers {
			r.adopt(f.now, "0", "1", "2")
			r.config.Owners.Converge(f.now)
		}
		f.run(5 * tick)
		f.reconnect(0, 1)
		f.run(5 * tick)
		f.reconnect(1, 2)
		if test.hasList {
			f.reconnect(1, 0)
		}
		f.run(2 * WaitTime)

		equal(t, name+": the cursor of the busy topic", added.after(busy, busyCursor), "lost")
		equal(t, name+": the cursor of the quiet topic", added.after(quiet, quietCursor), "")
	}
}

func TestSupersededLogIsRenewedBeforeItMoves(t *testing.T) {
	for superseded, want := range map[bool]string{true: "lost", false: ""} {
		f := newFleet(Config{Limits: all}, Config{Limits: all})
		cutOff, other := f.routers[0], f.routers[1]
		cursor := cutOff.publish("quiet", "first", 1)

		cutOff.config.Superseded = func(time.Time) bool { return superseded }
		f.moveTo(1)
		f.run(2 * WaitTime)
		equal(t, "the cursor after the move", other.after("quiet", cursor), want)
	}
}

func TestRouterLearnsOfMessagesBeyondTheLimitsOfTheList(t *testing.T) {
	for name, exceed := range map[string]func(*fleet){
		"time":   func(f *fleet) { f.run(2 * bypassTime) },
		"topics": func(f *fleet) { f.routers[1].fillListOf(ring.Group("busy")) },
	} {
		f := newFleet(Config{Limits: all}, Config{Limits: all})
		cutOff, other := f.routers[0], f.routers[1]
		busy, quiet := cutOff.publish("busy", "first", 1), cutOff.publish("quiet", "first", 1)
		other.config.Owners.Adopt(ring.New(ring.Member{ID: "1"}), f.now)
		other.Reassign()
		f.run(2 * WaitTime)
		exceed(f)
		other.publish("busy", "missed", 1)
		other.Interrupt(ring.Group("busy"))
		other.Connected("0")
		f.run(5 * tick)
		equal(t, name+": the cursor of the busy topic", cutOff.after("busy", busy), "lost")
		equal(t, name+": the cursor of the quiet topic", cutOff.after("quiet", quiet), "")
	}
}

// The log of the other router ends each time, so only its list can tell the first one.
func TestRouterThatWasCutOffLearnsOfMessagesAlthoughItsLinkFails(t *testing.T) {
	missed := func(f *fleet) {
		f.routers[1].publish("busy", "missed", 1)
		f.routers[1].Interrupt(ring.Group("busy"))
	}
	for name, run := range map[string]func(*fleet){
		"the link breaks with the list": func(f *fleet) {
			missed(f)
			f.reconnect(1, 0)
			f.reconnect(1, 0)
		},
		"it breaks with a list of groups": func(f *fleet) {
			f.run(2 * bypassTime)
			missed(f)
			f.reconnect(1, 0)
			f.reconnect(1, 0)
		},
		"it breaks after the view has changed": func(f *fleet) {
			missed(f)
			f.moveTo(0)
			f.reconnect(1, 0)
		},
		"a message follows the list": func(f *fleet) {
			f.reconnect(1, 0)
			f.run(5 * tick)
			missed(f)
			f.moveTo(0)
		},
		"it carries nothing while the view has the router": func(f *fleet) {
			other := f.routers[1]
			f.reconnect(1, 0)
			other.adopt(f.now, "0", "1")
			missed(f)
			other.adopt(f.now, "1")
			f.reconnect(1, 0)
		},
		"gossip lists the router, but no link comes up": func(f *fleet) {
			other := f.routers[1]
			other.config.Peers.SetLink("0", nil, f.now)
			other.adopt(f.now, "0", "1")
			missed(f)
			other.adopt(f.now, "1")
			f.reconnect(1, 0)
		},
	} {
		f := newFleet(Config{Limits: all}, Config{Limits: all})
		cutOff, other := f.routers[0], f.routers[1]
		busy, quiet := cutOff.publish("busy", "first", 1), cutOff.publish("quiet", "first", 1)
		other.config.Owners.Adopt(ring.New(ring.Member{ID: "1"}), f.now)
		other.Reassign()
		f.run(2 * WaitTime)
		run(f)
		f.run(5 * tick)
		equal(t, name+": the cursor of the busy topic", cutOff.after("busy", busy), "lost")
		equal(t, name+": the cursor of the quiet topic", cutOff.after("quiet", quiet), "")
	}
}

func TestListIsNotRepeatedWithoutNeed(t *testing.T) {
	var at channel.Position // that must stay valid
	for name, later := range map[string]func(*fleet){
		"the router enters the view": func(f *fleet) { f.moveTo(0) },
		"it has confirmed the list, and its link breaks": func(f *fleet) {
			f.moveTo(0)
			f.run(5 * tick)
			f.reconnect(1, 0)
		},
		"it has confirmed the list over a link that came after the view": func(f *fleet) {
			f.routers[1].config.Peers.SetLink("0", nil, f.now)
			f.moveTo(0)
			f.reconnect(1, 0)
			f.run(5 * tick)
			at = f.routers[0].publish("busy", "after the second list", 1)
			f.reconnect(1, 0)
		},
		"it has not, but its link lasts": func(f *fleet) {
			f.rate = 0
			f.moveTo(0)
			f.run(2 * bypassTime)
			f.rate = 1000
			f.reconnect(1, 0)
		},
	} {
		f := newFleet(Config{Limits: all}, Config{Limits: all})
		cutOff, other := f.routers[0], f.routers[1]
		other.config.Owners.Adopt(ring.New(ring.Member{ID: "1"}), f.now)
		other.Reassign()
		f.run(2 * WaitTime)
		other.publish("busy", "missed", 1)
		other.Interrupt(ring.Group("busy"))
		f.reconnect(1, 0)
		f.run(5 * tick)
		at = cutOff.publish("busy", "after the list", 1)
		later(f)
		f.run(5 * tick)
		equal(t, name, cutOff.after("busy", at), "")
	}
}

// Gossip puts a router into the view before it has a link.
func TestListOfGroupsEndsIfTheLinkFollowsTheView(t *testing.T) {
	f := newFleet(Config{Limits: all}, Config{Limits: all})
	cutOff, other := f.routers[0], f.routers[1]
	other.config.Peers.SetLink("0", nil, f.now)
	other.adopt(f.now, "1")
	f.run(2 * bypassTime)
	other.publish("busy", "missed", 1)
	f.moveTo(0)
	f.reconnect(1, 0)
	f.run(2 * bypassTime)
	at := cutOff.publish("busy", "long after the split", 1)
	f.moveTo(0)
	f.run(5 * tick)
	equal(t, "after the next change of the view", cutOff.after("busy", at), "")
}

func TestWholeGroupIsReportedOnceOverALink(t *testing.T) {
	f := newFleet(Config{Limits: all}, Config{Limits: all})
	cutOff, other := f.routers[0], f.routers[1]
	other.adopt(f.now, "1")
	f.run(2 * WaitTime)
	other.fillListOf(ring.Group("busy"))
	other.publish("busy", "missed", 1)
	other.Interrupt(ring.Group("busy"))
	other.adopt(f.now, "0", "1") // the first router has another view, so it does not confirm the list
	f.run(5 * tick)
	at := cutOff.publish("busy", "after the list", 1)
	other.fillListOf(ring.Group("busy"))
	f.moveTo(0)
	f.run(5 * tick)
	equal(t, "after the next change of the view", cutOff.after("busy", at), "")
}

// fillListOf publishes to as many topics of a group as a list can have.
func (r *router) fillListOf(group int) {
	for i, n := 0, 0; n < maxBypassed; i++ {
		if topic := strconv.Itoa(i); ring.Group(topic) == group {
			r.publish(topic, "other", 1)
			n++
		}
	}
}

// adopt changes the view of one router.
func (r *router) adopt(now time.Time, ids ...string) {
	var members []ring.Member
	for _, id := range ids {
		members = append(members, ring.Member{ID: id})
	}
	r.config.Owners.Adopt(ring.New(members...), now)
	r.Reassign()
}

// reconnect replaces the link of a router to another one. What it has not yet carried is lost.
func (f *fleet) reconnect(from, to int) {
	sender, id := f.routers[from], strconv.Itoa(to)
	i := slices.IndexFunc(f.links, func(l *link) bool { return l.from == strconv.Itoa(from) && l.to == f.routers[to] })
	f.links[i] = &link{from: strconv.Itoa(from), to: f.routers[to]}
	sender.config.Peers.SetLink(id, f.links[i], f.now)
	sender.Connected(id)
}
