package drain

import (
	"cmp"
	"time"
)

// Options are the settings of a drain that operators write.
type Options struct {
	Delay    time.Duration `conf:"drain-delay" reload:"true" usage:"time between the start of a drain and its first disconnect, so that load balancers notice the drain; set it longer than HAProxy's agent-inter"`
	Spread   time.Duration `conf:"drain-spread" reload:"true" explicit:"SpreadSet" usage:"time over which a drain spreads its disconnects evenly. Without this option, it is a maximum: small edges need only 10ms for each client, but at least 2s, or twice the timeout of push handlers, if requests are pending"`
	Deadline time.Duration `conf:"drain-deadline" reload:"true" usage:"time to which a drain may extend its disconnects while handlers admit the moved clients slowly; raise it for a small backend, together with the time that an edge has to stop. 0s means 45s, or drain-spread if that option is set"`
	Wait     time.Duration `conf:"drain-wait" usage:"maximum time for a client to respond when its connection is closed"`
	Calls    time.Duration `conf:"drain-calls" reload:"true" usage:"maximum time after the last disconnect for which a drain waits for pushes and calls of handlers in progress; keep it above twice the timeout of your handlers"`

	// SpreadSet reports that the operator has written drain-spread, with any value. Package conf sets it.
	SpreadSet bool
}

const (
	// DefaultSpread is the default of [Options.Spread].
	DefaultSpread = 20 * time.Second
	// defaultDeadline lets an edge close all its sockets within the 60 s that stop timeouts often have.
	defaultDeadline = 45 * time.Second
)

// Configure returns the part of a [Config] that the options decide. A drain has one of two schedules:
//   - Fixed, if the operator has written drain-spread: the drain takes that long, because the app may have work for each
//     returning client that Skein cannot see. This also holds for a value that equals the default.
//   - Automatic otherwise: [DefaultSpread] is only a maximum, and slow handlers can extend the drain to its deadline.
func Configure(o Options) Config {
	fixed := o.SpreadSet || o.Spread != DefaultSpread // a Go program changes Spread without SpreadSet
	c := Config{Delay: o.Delay, Spread: o.Spread, Even: fixed, Deadline: o.Deadline, Wait: o.Wait, Calls: o.Calls}
	if fixed {
		return c
	}

	c.Deadline = cmp.Or(o.Deadline, defaultDeadline)
	c.Spread = min(DefaultSpread, max(c.Deadline, 0)) // a negative deadline is an error only of its own option
	return c
}

// Disconnects returns the longest time from the first to the last disconnect of a drain.
func (o Options) Disconnects() time.Duration { return Configure(o).longest() }
