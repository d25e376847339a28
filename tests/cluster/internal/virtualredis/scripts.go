package virtualredis

import (
	"crypto/sha1" //nolint:gosec // Redis identifies scripts with it
	"fmt"
	"strconv"
	"strings"
	"time"
)

// scripts has the hashes of the scripts that read the clock, by their hashes before the change.
type scripts map[string]string

const readClock = "redis.pcall('TIME')"

// withTime changes a script that reads the clock, and passes it the virtual time.
func (s scripts) withTime(c command) command {
	switch {
	case c[0] == "EVAL" && strings.Contains(c[1], readClock):
		changed := "local virtual_time = {0, tonumber(table.remove(ARGV))} " + strings.ReplaceAll(c[1], readClock, "virtual_time")
		s[hash(c[1])], c[1] = hash(changed), changed
	case c[0] == "EVALSHA" && s[c[1]] != "":
		c[1] = s[c[1]]
	default:
		return c
	}
	return append(c, strconv.FormatInt(time.Now().UnixMicro(), 10))
}

func hash(script string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(script))) } //nolint:gosec // see the import
