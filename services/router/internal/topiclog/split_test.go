package topiclog

import (
	"strconv"
	"testing"

	"github.com/skein-mesh/skein/pkg/ring"
)

func TestRouterThatWasCutOffLearnsOfMessagesWhoseLogHasEnded(t *testing.T) {
	f := newFleet(Config{Limits: all}, Config{Limits: all})
	cutOff, other := f.routers[0], f.routers[1]
	busy, quiet := cutOff.publish("busy", "first", 1), cutOff.publish("quiet", "first", 1)
	other.c.Owners.Adopt(ring.New(ring.Member{ID: "1"}), f.now)
	other.Reassign()
	f.run(2 * WaitTime)
	other.publish("busy", "missed", 1)
	other.Interrupt(ring.Group("busy"))
	other.Connected("0")
	f.run(5 * tick)
	equal(t, "the cursor of the busy topic", cutOff.after("busy", busy), "lost")
	equal(t, "the cursor of the quiet topic", cutOff.after("quiet", quiet), "")
}

func TestRouterLearnsOfMessagesBeyondTheLimitsOfTheList(t *testing.T) {
	for name, exceed := range map[string]func(*fleet){
		"time": func(f *fleet) { f.run(2 * bypassTime) },
		"topics": func(f *fleet) {
			for i, n := 0, 0; n < maxBypassed; i++ {
				if topic := strconv.Itoa(i); ring.Group(topic) == ring.Group("busy") {
					f.routers[1].publish(topic, "other", 1)
					n++
				}
			}
		},
	} {
		f := newFleet(Config{Limits: all}, Config{Limits: all})
		cutOff, other := f.routers[0], f.routers[1]
		busy, quiet := cutOff.publish("busy", "first", 1), cutOff.publish("quiet", "first", 1)
		other.c.Owners.Adopt(ring.New(ring.Member{ID: "1"}), f.now)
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
