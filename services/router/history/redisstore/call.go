package redisstore

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/pkg/namespace"
	meshv1 "github.com/skein-mesh/skein/proto/gen/skein/mesh/v1"
)

// scriptCall is one call of a script for one history, or for one mark.
type scriptCall struct {
	request
	corrections
	attempt
	result

	knownHead       // about the history; the response updates it
	tail      *tail // of the history; nil if the store keeps none
}

// request is what the caller wants. It does not change after the first attempt.
type request struct {
	script       *script
	topic        string
	slot         int    // of its keys; for a mark, slot and topic are its unit
	root         string // with which all its keys begin
	limits       namespace.History
	publishes    []*meshv1.Publish
	bodies       []string
	values       packed    // of read.lua
	isProbe      bool      // it is a check, which identifies the server even if that has probably not changed
	announces    bool      // it is a check that ends its own history, as a signal to the other routers
	onlyIfLost   bool      // it has no other purpose than to end a lost history
	waitingSince time.Time // when it began to wait
}

// corrections is what the next attempt knows from the earlier ones.
type corrections struct {
	attempts   int
	withSource bool   // the server does not know the script
	declined   bool   // short.lua has left the history alone
	movedTo    string // the address of the primary that has the slot now
}

// attempt describes how the call was sent last.
type attempt struct {
	conn       *conn
	sent       moment
	short      bool      // with short.lua
	plan       plan      // for short.lua
	lost       bool      // the history must end
	lostBefore time.Time // unless it has begun after this time
}

// result is the outcome of the latest attempt.
type result struct {
	err     error
	code    string    // of an error reply
	skipped bool      // the call was not needed, and has no response
	replid  string    // the replication id of the server: "0" without INFO, and "" if the call has not read it
	process string    // of the server
	parts   headParts // of the head
	offsets []int64
	texts   []string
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
