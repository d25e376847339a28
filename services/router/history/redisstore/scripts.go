package redisstore

import (
	"cmp"
	"crypto/sha1" //nolint:gosec // Redis identifies scripts with it
	_ "embed"     // for the scripts
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/rueidis"

	"github.com/skein-mesh/skein/services/router/history"
)

var (
	//go:embed open.lua
	openText string
	//go:embed append.lua
	appendText string
	//go:embed read.lua
	readText string

	appendScript = newScript(openText+appendText, false) //nolint:gochecknoglobals // a constant
	readScript   = newScript(openText+readText, true)    //nolint:gochecknoglobals // a constant
)

type script struct {
	text, sha1 string
	retry      bool // after the connection broke
}

func newScript(text string, retry bool) script {
	sum := sha1.Sum([]byte(text)) //nolint:gosec // see the import
	return script{text, hex.EncodeToString(sum[:]), retry}
}

// scriptCall is one call of a script for one history.
type scriptCall struct {
	script script
	root   string // with which all keys of the history begin
	ttl    time.Duration
	keys   []string // idempotency keys
	args   []string // after those of open.lua
	whole  bool     // the server does not know the script
	known           // the response updates it

	// The response.
	err     error
	code    string // of an error reply
	server  string // changes with each restart and failover
	clock   string // of the server, in ms; "" if it is unknown
	offsets []int64
	texts   []string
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

func (s *Store) headKey(c *scriptCall) string {
	if c.named {
		return c.root + ":cluster:" + s.options.Cluster
	}
	return c.root
}

func (s *Store) command(client rueidis.CommandClient, c *scriptCall, deadline string) rueidis.Completed {
	head := s.headKey(c)
	keys := append(make([]string, 0, 3+len(c.keys)), c.root+":meta", head, head+":log")
	for _, key := range c.keys {
		keys = append(keys, head+":log:"+key)
	}
	info := "INFO"
	if s.noInfo.Load() {
		info = ""
	}
	open := []string{
		c.head, strconv.FormatUint(history.NewEpoch(), 10), strconv.FormatInt(time.Now().UnixMicro(), 10),
		milliseconds(c.ttl), milliseconds(c.ttl + history.PositionTTL), s.options.Cluster, info,
		strconv.FormatBool(s.options.Shared && s.options.Replicas == 0),
	}
	var command rueidis.Completed
	n := int64(len(keys))
	if c.whole {
		command = client.B().Eval().Script(c.script.text).Numkeys(n).Key(keys...).Arg(open...).Arg(c.args...).Arg(deadline).Build()
	} else {
		command = client.B().Evalsha().Sha1(c.script.sha1).Numkeys(n).Key(keys...).Arg(open...).Arg(c.args...).Arg(deadline).Build()
	}
	if c.script.retry {
		return command.ToRetryable()
	}
	return command
}

func milliseconds(d time.Duration) string { return strconv.FormatInt(max(d.Milliseconds(), 1), 10) }

// parse reads the result of respond in open.lua.
func (c *scriptCall) parse(r rueidis.RedisResult) error {
	values, err := r.ToArray()
	if err != nil {
		return err
	}
	if len(values) != 5 {
		return fmt.Errorf("invalid response with %d values", len(values))
	}
	var errs [7]error
	c.head, errs[0] = values[0].ToString()
	c.server, errs[1] = values[1].ToString()
	c.offsets, errs[2] = values[2].AsIntSlice()
	c.texts, errs[3] = values[3].AsStrSlice()
	c.clock, errs[6] = values[4].ToString()
	epoch, rest, _ := strings.Cut(c.head, " ")
	offset, _, _ := strings.Cut(rest, " ")
	c.at.Epoch, errs[4] = strconv.ParseUint(epoch, 10, 64)
	c.at.Offset, errs[5] = strconv.ParseUint(offset, 10, 64)
	if err := cmp.Or(errs[:]...); err != nil {
		return fmt.Errorf("invalid response: %w", err)
	}
	return nil
}
