package redisstore_test

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/skein-mesh/skein/services/router/history/redisstore"
	"github.com/skein-mesh/skein/tests/redistest"
)

// provider describes how a managed service or a proxy spreads keys over the servers behind its address.
type provider struct {
	tag        *regexp.Regexp // its first group is the hash tag; without a match, the whole key is
	ownHash    bool           // instead of that of Redis Cluster
	byFirstKey bool           // it does not refuse a script with keys of several slots
	byShard    bool           // it refuses a script only if its keys are in several shards
	cluster    bool           // it speaks the cluster protocol, and presents all shards as one node with a replica
	lacks      string         // commands
}

var (
	firstBrace = regexp.MustCompile(`^[^{]*\{([^}]+)\}`)
	lastBrace  = regexp.MustCompile(`(?s)^.*\{(.*)\}`)
	oneLine    = regexp.MustCompile(`^.*\{(.*)\}.*$`)
	noTags     = regexp.MustCompile(`^$`)
)

func (p provider) slot(key string) int {
	if match := p.tag.FindStringSubmatch(key); match != nil {
		key = match[1]
	}
	if p.ownHash {
		return int(crc32.ChecksumIEEE([]byte(key)) % 16384)
	}
	var crc uint16
	for _, b := range []byte(key) {
		crc ^= uint16(b) << 8
		for range 8 {
			crc = crc<<1 ^ 0x1021*(crc>>15)
		}
	}
	return int(crc % 16384)
}

// proxy is the address of a provider, in front of real servers.
type proxy struct {
	provider

	servers           atomic.Pointer[[]*redistest.Server] // of new connections
	scripts, refusals atomic.Int64
	onlyFirst         atomic.Bool  // server is in use
	loading           atomic.Int64 // the number of further scripts that fail as after a restart

	failure func(keys []string) string // returns the error of a script, or "" to run it
}

func newProxy(p provider, servers ...*redistest.Server) *proxy {
	x := &proxy{provider: p}
	x.servers.Store(&servers)
	return x
}

func twoServers(t *testing.T) []*redistest.Server {
	t.Helper()
	return []*redistest.Server{redistest.Start(t), redistest.Start(t)}
}

func (p *proxy) options() redisstore.Options {
	if p.cluster {
		return redisstore.Options{Address: "redis+cluster://127.0.0.1:6379", Dialer: p}
	}
	return redisstore.Options{Address: "redis://127.0.0.1:6379", Dialer: p}
}

// shardOf returns the number of the server that has a topic.
func (p *proxy) shardOf(topic string) int {
	return p.slot("{skein:"+topic+"}:meta") * len(*p.servers.Load()) / 16384
}

// DialContext connects to the proxy, whatever the address.
func (p *proxy) DialContext(ctx context.Context, network, _ string) (net.Conn, error) {
	var shards []*bufio.ReadWriter
	near, far := net.Pipe()
	open := []net.Conn{far}
	hangUp := func() {
		for _, conn := range open {
			conn.Close()
		}
	}
	for _, server := range *p.servers.Load() {
		conn, err := new(net.Dialer).DialContext(ctx, network, server.Host+":6379")
		if err != nil {
			hangUp()
			return nil, err
		}
		open, shards = append(open, conn), append(shards, bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn)))
	}
	replies := make(chan reply, 1<<12)
	go func() {
		defer close(replies)
		for client := bufio.NewReader(far); ; {
			command, words, err := redisstore.ReadValue(client)
			if err != nil {
				return
			}
			r := p.route(words, shards)
			for _, shard := range r.shards {
				shard.WriteString(command)
			}
			if client.Buffered() == 0 {
				for _, shard := range shards {
					shard.Flush()
				}
			}
			replies <- r
		}
	}()
	go func() {
		defer hangUp()
		for r := range replies {
			for _, shard := range r.shards {
				response, _, err := redisstore.ReadValue(shard.Reader)
				if err != nil {
					return
				}
				r.text = cmp.Or(r.text, response)
			}
			io.WriteString(far, r.text)
		}
	}()
	return near, nil
}

// reply says which servers get a command. Without a text, the client gets their response.
type reply struct {
	shards []*bufio.ReadWriter
	text   string
}

func (p *proxy) route(words []string, shards []*bufio.ReadWriter) reply {
	slots := []int{0}
	switch name := words[0]; {
	case slices.Contains(strings.Fields(p.lacks), name):
		return reply{text: "-ERR unknown command '" + name + "'\r\n"}
	case name == "CLUSTER" && p.cluster:
		const node = "*3\r\n+127.0.0.1\r\n:%d\r\n+id\r\n"
		return reply{text: fmt.Sprintf("*1\r\n*4\r\n:0\r\n:16383\r\n"+node+node, 6379, 6380)}
	case name == "HELLO":
		return reply{shards, "%3\r\n+version\r\n+7.1.0\r\n+role\r\n+master\r\n+proto\r\n:3\r\n"}
	case strings.HasPrefix(name, "EVAL"):
		if p.scripts.Add(1); p.loading.Add(-1) >= 0 {
			return reply{text: "-LOADING Redis is loading the dataset in memory\r\n"}
		}
		keys, _ := strconv.Atoi(words[2])
		if p.failure != nil {
			if text := p.failure(words[3 : 3+keys]); text != "" {
				return reply{text: "-" + text + "\r\n"}
			}
		}
		slots = nil
		for _, key := range words[3 : 3+keys] {
			slot := p.slot(key)
			if p.byShard {
				slot -= slot % (16384 / len(shards))
			}
			slots = append(slots, slot)
		}
	case slices.Contains([]string{"GET", "SET", "DEL", "PTTL", "PEXPIRE"}, name):
		slots[0] = p.slot(words[1])
	}
	if len(slices.Compact(slots)) > 1 && !p.byFirstKey {
		if !strings.HasPrefix(words[1], "return ") { // no trial of a new connection
			p.refusals.Add(1)
		}
		return reply{text: "-ERR CROSSSLOT Keys in request don't hash to the same slot\r\n"}
	}
	if p.onlyFirst.Load() {
		return reply{shards: shards[:1]}
	}
	return reply{shards: shards[slots[0]*len(shards)/16384:][:1]}
}
