package redisstore

import (
	"cmp"
	"crypto/sha1" //nolint:gosec // Redis identifies scripts with it
	_ "embed"     // for the scripts
	"encoding/binary"
	"encoding/hex"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/services/router/history"
	"github.com/skein-mesh/skein/services/router/internal/ledger"
)

var (
	//go:embed guard.lua
	guardText string
	//go:embed open.lua
	openText string
	//go:embed append.lua
	appendText string
	//go:embed read.lua
	readText string
	//go:embed close.lua
	closeText string
	//go:embed verify.lua
	verifyText string
)

//nolint:gochecknoglobals // constants
var (
	appendScript = newScript(openText+appendText+closeText, false)
	readScript   = newScript(openText+readText+closeText, true)
	verifyScript = newScript(verifyText, false)
)

// script is a complete Lua script, which begins with guard.lua. Calls identify their script by its address.
type script struct {
	text, sha1 string
	retryable  bool // running it twice is harmless, so it may be sent again after a broken connection
}

func newScript(body string, retryable bool) script {
	text := guardText + body
	sum := sha1.Sum([]byte(text)) //nolint:gosec // see the import
	return script{text, hex.EncodeToString(sum[:]), retryable}
}

// keyPrefix begins the hash tag of all keys, so that the tag is never empty.
const keyPrefix = "{skein:"

// root returns the beginning of the keys of a topic.
func (s *Store) root(topic string) string {
	if s.options.Fleet == "" {
		return keyPrefix + topic + "}"
	}
	return keyPrefix + topic + "}:fleet:" + s.options.Fleet
}

// headKey returns the key of the head, with which the keys of the messages and of their records begin too.
func (s *Store) headKey(c *scriptCall) string {
	if c.hasClusterName {
		return c.root + ":cluster:" + s.options.Cluster
	}
	return c.root
}

// packed has values for struct.unpack of Lua. Redis needs less time for that than for an argument each.
type packed []byte

// number appends a value of the format d.
func (p packed) number(n int64) packed {
	return binary.LittleEndian.AppendUint64(p, math.Float64bits(float64(n)))
}

// text appends a value of the format s, which cannot contain a zero byte.
func (p packed) text(s string) packed { return append(append(p, s...), 0) }

// decimal appends a number in the format s.
func (p packed) decimal(n int64) packed { return append(strconv.AppendInt(p, n, 10), 0) }

// flag appends a value of the format B.
func (p packed) flag(set bool) packed {
	if set {
		return append(p, 1)
	}
	return append(p, 0)
}

// count appends a value of the format I4.
func (p packed) count(n int) packed {
	return binary.LittleEndian.AppendUint32(p, uint32(n)) //nolint:gosec // messages and batches are smaller
}

// bytes appends a value of the format I4c0.
func (p packed) bytes(b []byte) packed { return append(p.count(len(b)), b...) }

// A proof states what open.lua may conclude if Redis has the head that the router knows. The script uses it to decide
// whether a history can continue after a restart or a failover.
const (
	// Nothing is missing, and the history names its server. The script need not call INFO.
	provesServer = "server"
	// Nothing is missing, but the server may have changed since the last call.
	provesMessages = "messages"
	// No message of this router is missing. Others may have appended after them.
	provesOwn = "own"
	// The same, but replicas have confirmed all messages. So only a server that has started since can lack one.
	provesReplicated = "replicated"
)

// proof returns what the known head of a call proves. It compares the circumstances in which that head was read
// (c.asOf) with those of this attempt (c.sent). If the era has changed or is Contested, another router of this site may
// have appended in between.
func (s *Store) proof(c *scriptCall) string {
	contested := c.asOf.era != c.sent.era || c.sent.era == history.Contested
	othersMayHaveAppended := contested || s.options.Shared
	switch {
	case s.options.Replicas == 0 && othersMayHaveAppended:
		return provesOwn
	case contested:
		return provesReplicated
	case c.asOf.generation == c.sent.generation && !c.isProbe:
		return provesServer
	}
	return provesMessages
}

// guard returns the values that guard.lua unpacks, with room for some more bytes.
func guard(ticket ledger.Ticket, deadline int64, room int) packed {
	expect, mark := int64(ticket.Expect), int64(ticket.Mark) //nolint:gosec // they count calls
	p := make(packed, 0, 128+room).number(deadline).number(expect).number(mark)
	return p.decimal(mark).decimal(markTTL.Milliseconds())
}

// header adds the values that open.lua unpacks, in its order. Some numbers are also sent as text, which saves the
// script a conversion.
func (s *Store) header(p packed, c *scriptCall) packed {
	info := "INFO"
	if s.noInfo.Load() {
		info = ""
	}

	// The script ends a history that is older than the loss. So 0 ends any history, and -1 stands for no loss.
	lossAge := int64(-1)
	switch {
	case c.endsHistory && c.lostBefore.IsZero():
		lossAge = 0
	case c.endsHistory:
		// The call takes time, so the script finds the loss younger than it is, and spares fewer histories.
		lossAge = time.Since(c.lostBefore).Milliseconds()
	}

	now, ttl := c.sent.micros, c.limits.TTL
	headTTL := milliseconds(ttl + history.PositionTTL)
	p = p.number(now).decimal(now).number(milliseconds(ttl)).number(headTTL).decimal(headTTL)
	p = p.text(s.options.Cluster).text(info).text(strconv.FormatUint(history.NewEpoch(), 10)).text(s.proof(c))
	p = p.number(now - c.asOf.micros).number(lossAge)

	h, _ := parseHead(c.head) // it is valid or empty
	return p.text(c.head).text(h.epoch).number(h.offset).decimal(h.micros).text(h.server).number(h.bytes)
}

// command returns the command of an invocation.
func (s *Store) command(client rueidis.Client, inv *invocation, deadline int64) rueidis.Completed {
	if inv.publishes > 0 {
		return s.shortCommand(client, inv, deadline)
	}

	c := inv.calls[0]
	values := guard(inv.ticket, deadline, 256+32*len(c.publishes))
	keys := append(make([]string, 0, 4+len(c.publishes)), c.root+":meta") // some proxies look only at the first one
	if c.script != &verifyScript {
		head := s.headKey(c)
		keys = append(keys, head, head+":log")
		values = append(s.header(values, c), c.values...)
		if c.script == &appendScript {
			keys, values = c.appendArguments(c.conn.sharding, head, keys, values)
		}
	}

	// guard.lua takes the last key for the mark.
	usesMark := inv.ticket.Mark > 0 || inv.ticket.Expect > 0 || c.script == &verifyScript
	if usesMark {
		keys = append(keys, s.markKey(inv.ticket.Unit))
	}
	return c.script.command(client, c.withSource, keys, values, c.bodies)
}

// command returns a call of the script. It names the script by its hash, unless withSource is set.
func (s *script) command(
	client rueidis.Client, withSource bool, keys []string, values packed, args []string,
) rueidis.Completed {
	first := rueidis.BinaryString(values)
	n := int64(len(keys))
	var command rueidis.Completed
	if withSource {
		command = client.B().Eval().Script(s.text).Numkeys(n).Key(keys...).Arg(first).Arg(args...).Build()
	} else {
		command = client.B().Evalsha().Sha1(s.sha1).Numkeys(n).Key(keys...).Arg(first).Arg(args...).Build()
	}

	if s.retryable {
		return command.ToRetryable()
	}
	return command
}

// milliseconds returns a lifetime for Redis. It is at least 1, because SET rejects a lifetime of 0.
func milliseconds(d time.Duration) int64 { return max(d.Milliseconds(), 1) }

// millisecondsText returns a duration as an argument of Redis, in ms.
func millisecondsText(d time.Duration) string { return strconv.FormatInt(milliseconds(d), 10) }

// headParts are the parts of a stored head, which has the form "EPOCH OFFSET MICROSECONDS SERVER BYTES". Besides the
// position and the time of the latest message, it has the server's replication id and the size of all stored messages.
type headParts struct {
	epoch, server         string
	offset, micros, bytes int64
}

func parseHead(text string) (h headParts, err error) {
	if text == "" {
		return h, nil
	}

	var parts [5]string
	for i := range parts {
		parts[i], text, _ = strings.Cut(text, " ")
	}

	offset, badOffset := strconv.ParseInt(parts[1], 10, 64)
	micros, badTime := strconv.ParseInt(parts[2], 10, 64)
	bytes, badBytes := strconv.ParseInt(parts[4], 10, 64)
	h = headParts{epoch: parts[0], offset: offset, micros: micros, server: parts[3], bytes: bytes}
	return h, cmp.Or(badOffset, badTime, badBytes)
}

// appendTo appends the head as Redis stores it.
func (h headParts) appendTo(b []byte) packed {
	b = append(append(b, h.epoch...), ' ')
	b = append(strconv.AppendInt(b, h.offset, 10), ' ')
	b = append(strconv.AppendInt(b, h.micros, 10), ' ')
	b = append(append(b, h.server...), ' ')
	return strconv.AppendInt(b, h.bytes, 10)
}
