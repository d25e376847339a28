package uplink

import "time"

// effects are the results of a core method. The caller applies them after the core's
// lock is released, in this order.
type effects struct {
	answered  []publishResult
	flushed   []func() // the callbacks of completed barriers
	confirmed []joinResult
	lost      func(topic string) bool // matches the topics whose owner is unreachable; nil for none
	gaps      []gap
	doubt     bool      // any topic without a history may lack messages
	doubtUpTo time.Time // the same, for messages before this time; zero for none

	announcing bool // an announcement needs a call of [core.announceRest]

	lostAll *lostRouters // the edge has lost its last stream to the routers of a view; nil otherwise
}

// gap has the arguments of [Local.Interrupt].
type gap struct {
	match   func(topic string) bool
	ended   time.Time
	crashed bool
	why     string // for the log
}

// publishResult is the result of a publish, with the callback that receives it.
type publishResult struct {
	done        func(error)
	err         error
	publishedUs uint64 // time of the publish, see [meshv1.Broadcast]
}

// joinResult is the result of a [pendingJoin], for [Local.Confirm].
type joinResult struct {
	topic string
	err   error
}

func (fx *effects) complete(p *publish, err error) {
	fx.answered = append(fx.answered, publishResult{p.done, err, p.broadcast.GetPublishedUs()})
}

func (fx *effects) confirm(topic string, err error) {
	fx.confirmed = append(fx.confirmed, joinResult{topic, err})
}

// reset empties fx. Its slices are reused, and must not keep the callbacks alive.
func (fx *effects) reset() {
	clear(fx.answered)
	clear(fx.flushed)
	clear(fx.confirmed)
	*fx = effects{answered: fx.answered[:0], flushed: fx.flushed[:0], confirmed: fx.confirmed[:0]}
}
