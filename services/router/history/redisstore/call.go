package redisstore

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/internal/namespace"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// scriptCall is one call of a script for one history, or for one mark. It lives through all its attempts:
//
//  1. The caller fills in the request.
//  2. [Store.invocations] begins an attempt, and [Store.settle] stores its result.
//  3. [Store.prepareRetry] either makes that result final, or notes corrections and clears the error for step 2.
//
// A call has no lock, because one goroutine works on it at a time. A caller that has queued it must not use it again
// before it is done.
type scriptCall struct {
	request
	corrections
	attempt
	result

	knownHead       // what the store knew before the call; the response updates it
	tail      *tail // nil without publishes, or if the store keeps no tail for the topic
}

// request is what the caller wants. It does not change after the first attempt.
type request struct {
	script       *script
	topic        string
	slot         int    // the hash slot of the keys; for verify.lua, slot and topic name the unit
	root         string // the prefix of all keys of the call
	limits       namespace.History
	publishes    []*meshv1.Publish
	bodies       []string  // the encoded publishes
	values       packed    // the arguments of read.lua
	onlyHead     bool      // the call is one of [Store.Last]
	isProbe      bool      // the call is a health check, which always identifies the server
	announces    bool      // the probe ends its own history, as a signal to the other routers
	onlyIfLost   bool      // the call only ends a lost history, and is skipped if there is none
	waitingSince time.Time // when the call was queued or first sent; a retry does not reset it
}

// corrections is what the next attempt knows from the earlier ones.
type corrections struct {
	attempts   int
	withSource bool   // the server lacks the script, so its hash does not suffice
	declined   bool   // short.lua has left the history alone, so append.lua must decide
	movedTo    string // the address of the primary that has the slot now
}

// attempt describes how the call was sent last.
type attempt struct {
	conn        *conn
	sent        moment
	short       bool      // short.lua was sent instead of append.lua
	plan        plan      // the result that short.lua is to store
	endsHistory bool      // the call is to end the history: it is lost, or announces is set
	lostBefore  time.Time // a history that has begun after this time lacks nothing, and may continue
}

// result is the outcome of the latest attempt.
type result struct {
	err     error
	code    string    // the first word of an error reply
	skipped bool      // the call was not needed, and has no response
	replid  string    // the replication id of the server: "0" without INFO, and "" if the call has not read it
	process string    // identifies the Redis process that has responded
	parts   headParts // the parsed head
	// offsets has the offset of each message of a read, or of each publish of an append. For a publish, it is negative
	// if the publish is a duplicate, and 0 if a later publish of its site has overtaken it. A read can end with
	// an offset that has no body, see read.lua.
	offsets []int64
	// texts has the bodies of a read, or the idempotency keys of the messages that an append has removed.
	texts []string
}

// parse reads the response of a script. It returns the time of the server in ms, or 0 if that is unknown.
func (c *scriptCall) parse(response rueidis.RedisResult) (serverTime int64, err error) {
	values, err := response.ToArray()
	if err != nil {
		return 0, err
	}
	if len(values) < 3 {
		return 0, fmt.Errorf("invalid response with %d values", len(values))
	}

	// Each response begins with the head, the time and the server. verify.lua leaves the head empty.
	var errs [6]error
	var server string
	serverTime, errs[0] = values[1].ToInt64()
	server, errs[1] = values[2].ToString()
	c.replid, c.process, _ = strings.Cut(server, " ")
	if c.script == &verifyScript {
		return serverTime, cmp.Or(errs[:]...)
	}

	c.head, errs[2] = values[0].ToString()
	c.parts, errs[3] = parseHead(c.head)
	c.at.Epoch, errs[4] = strconv.ParseUint(c.parts.epoch, 10, 64)
	c.at.Offset = uint64(c.parts.offset) //nolint:gosec // never negative
	c.asOf = c.sent

	// Only their types distinguish the remaining values.
	c.offsets, c.texts = nil, nil
	for _, v := range values[3:] {
		if v.IsInt64() {
			offset, _ := v.ToInt64()
			c.offsets = append(c.offsets, offset)
			continue
		}
		text, err := v.ToString()
		c.texts = append(c.texts, text)
		errs[5] = cmp.Or(errs[5], err)
	}

	if err := cmp.Or(errs[:]...); err != nil {
		return 0, fmt.Errorf("invalid response: %w", err)
	}
	return serverTime, nil
}
