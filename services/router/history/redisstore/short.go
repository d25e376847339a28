package redisstore

import (
	"cmp"
	_ "embed" // for the script
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/ledger"
)

// maxShort is the number of publishes after which a call of short.lua takes no further topics. Redis serves no other
// client while a script runs.
const maxShort = 256

var (
	//go:embed short.lua
	shortText   string
	shortScript = newScript(shortText, false) //nolint:gochecknoglobals // a constant

	errDeclined = errors.New("the history is not as its owner expected")
)

// plan is the result that append.lua would have for a call, if its tail is still that of the history.
//
// Redis runs scripts on one thread, so the router computes the usual append itself. short.lua only checks that the
// history is as expected, and stores the plan. Otherwise it declines, and the call is retried with append.lua.
type plan struct {
	head    headParts // the head after the append
	keep    int       // the number of messages after the append
	removed []string  // idempotency keys of the messages that it removes
}

// shortGroup has what the calls in one short.lua must agree on.
type shortGroup struct {
	unit ledger.Unit
	ttl  time.Duration
}

// canUseShort reports whether short.lua can replace append.lua for a call. That is so if append.lua would trust the
// head without looking at the server, and would have nothing to decide but which messages to remove.
func (s *Store) canUseShort(c *scriptCall) bool {
	t := c.tail
	if t == nil || c.declined || c.endsHistory || c.limits.Size == 0 || len(c.publishes) == 0 {
		return false
	}

	// Only append.lua can order the publishes of other sites, and compare the contents of pushes.
	for _, p := range c.publishes {
		if p.GetSite() != "" || len(p.GetContent()) > 0 {
			return false
		}
	}

	// The tail must end at the known head and list every stored message, or the plan could remove the wrong ones.
	current := t.head == c.head && t.ttl == c.limits.TTL && c.sent.micros-t.checkedMicros < tailTime.Microseconds()
	return current && t.complete() && s.proof(c) == provesServer
}

// planAppend computes the result of a call for short.lua. It must follow the rules at the end of append.lua.
func planAppend(c *scriptCall) plan {
	t, now := c.tail, c.sent.micros
	p := plan{head: t.parts, keep: t.count + len(c.publishes)}
	p.head.offset += int64(len(c.publishes))
	p.head.micros = max(now, t.parts.micros+1)
	for _, body := range c.bodies {
		p.head.bytes += int64(len(body)) + messageOverhead
	}

	// The oldest messages go until the rest fits the limits. A large call can displace its own first publishes too.
	stored := t.messages
	added := 0
	for p.keep > 0 {
		var oldest message
		if len(stored) > 0 {
			oldest, stored = firstMessage(stored)
		} else {
			oldest = message{int64(len(c.bodies[added])) + messageOverhead, p.head.micros, c.publishes[added].GetKey()}
			added++
		}

		fresh := now-oldest.micros < milliseconds(c.limits.TTL)*1000
		bytesFit := p.head.bytes <= int64(c.limits.Bytes) || p.keep == 1 // the latest message stays whatever its size
		if fresh && p.keep <= c.limits.Size && bytesFit {
			break
		}

		p.keep--
		p.head.bytes -= oldest.bytes
		if len(oldest.key) > 0 {
			p.removed = append(p.removed, string(oldest.key))
		}
	}
	return p
}

// shortCommand plans each call of an invocation, and returns one call of short.lua for all of them. The order of the
// keys, the values and the arguments is that in which the script reads them.
func (s *Store) shortCommand(client rueidis.Client, inv *invocation, deadline int64) rueidis.Completed {
	first := inv.calls[0]
	ttl := milliseconds(first.limits.TTL)
	values := guard(inv.ticket, deadline, 128*len(inv.calls)+48*inv.publishes).text(s.options.Cluster)
	values = values.number(int64(len(inv.calls))).decimal(ttl)
	values = values.decimal(milliseconds(first.limits.TTL + history.PositionTTL))
	values = values.decimal(ttl + milliseconds(history.KeyTime))

	keys := make([]string, 0, 3*len(inv.calls)+inv.publishes+1)
	args := make([]string, 0, 3*inv.publishes)
	withSource := false
	for _, c := range inv.calls {
		c.plan = planAppend(c)
		withSource = withSource || c.withSource

		head := s.headKey(c)
		keys = append(keys, c.root+":meta", head, head+":log")
		records := 0
		for _, p := range c.publishes {
			if len(p.GetKey()) > 0 {
				keys = append(keys, c.conn.recordKey(head, p.GetKey()))
				records++
			}
		}

		// The script needs the expected head and the new one. A zero byte ends the latter, as it ends every text.
		values = append(c.plan.head.appendTo(values.text(c.head)), 0).decimal(int64(c.plan.keep))
		keepsEarlier := c.plan.keep > len(c.publishes)
		values = values.flag(keepsEarlier).count(len(c.publishes)).count(records)

		// A message has the stream id "OFFSET-MICROSECONDS", and the record of its key has the value "EPOCH OFFSET".
		for i, p := range c.publishes {
			offset := c.tail.parts.offset + 1 + int64(i)
			var buffer [40]byte
			id := append(strconv.AppendInt(buffer[:0], offset, 10), '-')
			id = strconv.AppendInt(id, c.plan.head.micros, 10)
			args = append(args, string(id), rueidis.BinaryString(p.GetKey()), c.bodies[i])
			if len(p.GetKey()) > 0 {
				values = append(append(values, c.plan.head.epoch...), ' ').decimal(offset)
			}
		}
	}

	keys = append(keys, s.markKey(inv.ticket.Unit))
	return shortScript.command(client, withSource, keys, values, args)
}

// parseShort reads the response of short.lua, and gives each call the result of its plan or errDeclined. It returns
// the time of the server like [scriptCall.parse].
func parseShort(inv *invocation, response rueidis.RedisResult) (serverTime int64, err error) {
	values, err := response.ToArray()
	if err != nil {
		return 0, err
	}
	if len(values) < 2 {
		return 0, fmt.Errorf("invalid response with %d values", len(values))
	}

	serverTime, badClock := values[0].ToInt64()
	process, badProcess := values[1].ToString()
	if err := cmp.Or(badClock, badProcess); err != nil {
		return 0, fmt.Errorf("invalid response: %w", err)
	}
	inv.calls[0].process = process // settle takes the witness from the first call

	// The script lists the histories that it has declined, counting from 1. It has stored the plans of all others.
	for _, value := range values[2:] {
		number, err := value.ToInt64()
		if err != nil || number < 1 || number > int64(len(inv.calls)) {
			return 0, fmt.Errorf("invalid response about history %s of %d", value.String(), len(inv.calls))
		}
		inv.calls[number-1].err = errDeclined
	}

	for _, c := range inv.calls {
		if c.err != nil {
			continue
		}
		var buffer [96]byte
		c.head = string(c.plan.head.appendTo(buffer[:0]))
		c.parts = c.plan.head
		c.texts = c.plan.removed
		c.at.Offset = uint64(c.parts.offset) //nolint:gosec // never negative
		c.asOf = c.sent
		c.offsets = make([]int64, len(c.publishes))
		for i := range c.offsets {
			c.offsets[i] = c.tail.parts.offset + 1 + int64(i)
		}
	}
	return serverTime, nil
}
