// Package virtualredis makes a real Redis server usable in a testing/synctest bubble.
//
// Virtual time stands still while a goroutine reads from a real socket. So this proxy reads
// only while Redis owes a reply, and each command takes no time. Keys expire in virtual time,
// and redis.pcall('TIME') in a script returns it. Clients must use RESP3, database 0, and no
// command that blocks.
package virtualredis

import (
	"bufio"
	"context"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// Server is a proxy for a Redis server. All methods may be called concurrently.
type Server struct {
	tb      testing.TB
	address string

	mu          sync.Mutex // guards the fields below, and all calls of Redis
	control     net.Conn
	changed     chan struct{} // closed and replaced when waiting connections may have data
	aged        time.Time
	incarnation int
	scripts     scripts
	held        map[string]chan struct{} // by host of the client
}

// New empties the server at an address. Call it in the bubble.
func New(tb testing.TB, address string) *Server {
	tb.Helper()
	s := &Server{tb: tb, address: address, changed: make(chan struct{}), aged: time.Now(), scripts: scripts{}, held: map[string]chan struct{}{}}
	var err error
	if s.control, err = s.dial(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = s.control.Close() })
	s.do("FLUSHALL")
	s.do("SCRIPT", "FLUSH")
	return s
}

func (s *Server) dial() (net.Conn, error) {
	return new(net.Dialer).DialContext(context.WithoutCancel(s.tb.Context()), "tcp", s.address)
}

func (s *Server) do(words ...string) {
	if reply, err := call(s.control, words); err != nil || reply[0] == '-' {
		s.tb.Errorf("redis %q: %s%v", words, reply, err)
	}
}

// Save takes a snapshot.
func (s *Server) Save() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copy("0", "1")
}

// Restart continues as another server with the data of the latest snapshot, like a replica
// that becomes the master. No command of an earlier connection is executed any more.
func (s *Server) Restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copy("1", "0")
	host, port, _ := strings.Cut(s.address, ":")
	// Both in one call, so that the server is promoted before any replication begins.
	if reply, err := call(s.control, command{"REPLICAOF", host, port}, command{"REPLICAOF", "NO", "ONE"}); string(reply) != "+OK\r\n+OK\r\n" {
		s.tb.Errorf("promotion of redis: %s%v", reply, err)
	}
	s.do("SCRIPT", "FLUSH")
	s.incarnation++
	s.notify()
}

// Hold keeps the commands of a host until release is called, like a proxy that stalls. They are
// executed even if their client has disconnected.
func (s *Server) Hold(host string) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	released := make(chan struct{})
	s.held[host] = released
	return func() { close(released) }
}

func (s *Server) awaitRelease(client net.Addr) {
	host, _, _ := strings.Cut(client.String(), ":")
	s.mu.Lock()
	released := s.held[host]
	s.mu.Unlock()
	if released != nil {
		<-released
	}
}

func (s *Server) copy(from, to string) {
	s.do("EVAL", `redis.call('SELECT', ARGV[2])
		redis.call('FLUSHDB')
		redis.call('SELECT', ARGV[1])
		for _, key in ipairs(redis.call('KEYS', '*')) do redis.call('COPY', key, key, 'DB', ARGV[2]) end`, "0", from, to)
}

// age subtracts the virtual time that has passed from the life of all keys, in steps of at
// least a second. It adds the real time, so that the speed of the machine does not matter.
func (s *Server) age() {
	passed := time.Since(s.aged)
	if passed < time.Second {
		return
	}
	s.aged = time.Now()
	s.do("EVAL", `redis.call('SELECT', 2)
		local clock = redis.call('TIME')
		local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
		local passed = ARGV[1] - (now - (redis.call('GETSET', 'aged', now) or now))
		for database = 0, 1 do
			redis.call('SELECT', database)
			for _, key in ipairs(redis.call('KEYS', '*')) do
				local left = redis.call('PTTL', key)
				if left > 0 then redis.call('PEXPIRE', key, left - passed) end
			end
		end`, "0", strconv.FormatInt(passed.Milliseconds(), 10))
}

func (s *Server) notify() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// Serve serves the connections of a listener in the bubble until it is closed.
func (s *Server) Serve(l net.Listener) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		redis, err := s.dial()
		if err != nil {
			s.tb.Error(err)
			return
		}
		s.mu.Lock()
		c := &session{server: s, client: client, redis: redis, incarnation: s.incarnation, batches: make(chan []command)}
		s.mu.Unlock()
		go c.read()
		go c.run()
	}
}

// session is one connection of a client.
type session struct {
	server        *Server
	client, redis net.Conn
	incarnation   int
	batches       chan []command // closed when the client has disconnected

	// Used by run only.
	changed <-chan struct{} // of the server at the latest call; nil without a subscription
}

func (c *session) read() {
	defer close(c.batches)
	var batch []command
	for r := bufio.NewReaderSize(c.client, 64<<10); ; {
		next, err := readCommand(r)
		if err != nil {
			return
		}
		batch = append(batch, next)
		if r.Buffered() == 0 {
			c.batches <- batch
			batch = nil
		}
	}
}

func (c *session) run() {
	for open := true; open; {
		var batch []command
		select {
		case batch, open = <-c.batches:
		case <-c.changed:
		}
		c.server.awaitRelease(c.client.RemoteAddr())
		replies, ok := c.execute(batch)
		open = open && ok
		if len(replies) > 0 {
			_, _ = c.client.Write(replies) // read notices a broken connection
		}
	}
	_, _ = c.client.Close(), c.redis.Close()
	for range c.batches { // until read has ended
	}
}

// execute calls Redis once. It returns false if the session has ended.
func (c *session) execute(batch []command) ([]byte, bool) {
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.incarnation != s.incarnation {
		return nil, false
	}
	s.age()
	for i := range batch {
		batch[i] = s.scripts.withTime(batch[i])
	}
	replies, err := call(c.redis, batch...)
	if err != nil {
		s.tb.Errorf("redis %q: %v", batch, err)
		return nil, false
	}
	if slices.ContainsFunc(batch, command.notifies) {
		s.notify()
	}
	if c.changed != nil || slices.ContainsFunc(batch, command.subscribes) {
		c.changed = s.changed
	}
	return replies, true
}
