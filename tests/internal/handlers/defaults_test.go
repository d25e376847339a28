//go:build e2e

package handlers

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
)

// site is a server with its default settings, apart from those that a graceful restart needs.
type site struct {
	server

	apache  bool           // Apache stands in front
	restart syscall.Signal // after SIGTERM, the test starts the server again
	closes  float64        // the seconds after which it closes an idle connection; 0 for never, or over 20
}

const (
	uwsgi       = "uwsgi --plugins http,python3 --master --disable-logging --wsgi-file app.py "
	gunicornTLS = " --certfile cert.pem --keyfile key.pem"
	threaded    = "gunicorn app --bind ADDRESS --threads 8"
	defaultPuma = "puma app.ru --environment production --bind "
	apacheTLS   = "SSLEngine on\nSSLCertificateFile cert.pem\nSSLCertificateKeyFile key.pem\n"
)

func sites() []site {
	const hup, term = syscall.SIGHUP, syscall.SIGTERM
	direct := func(name, scheme, command string, restart syscall.Signal, closes float64) site {
		return site{server: server{name: name, scheme: scheme, command: command}, restart: restart, closes: closes}
	}
	nginx := func(name, scheme, listen, directives string, closes float64) site {
		s := direct(name, scheme, node, hup, closes)
		s.nginx, s.directives = listen, directives
		return s
	}
	apache := func(name, scheme, directives string) site {
		s := direct(name, scheme, node, syscall.SIGUSR1, 5)
		s.apache, s.directives = true, directives
		return s
	}

	return []site{
		direct("uwsgi", "http", uwsgi+"--http ADDRESS", hup, 0),
		direct("uwsgi-socket", "http", uwsgi+"--http-socket ADDRESS", hup, 0),
		direct("uwsgi-tls", "https", uwsgi+"--https ADDRESS,cert.pem,key.pem", hup, 0),
		direct("gunicorn", "http", "gunicorn app --bind ADDRESS", hup, 0),
		direct("gunicorn-tls", "https", "gunicorn app --bind ADDRESS"+gunicornTLS, hup, 0),
		direct("gthread", "http", threaded, hup, 2),
		direct("gthread-tls", "https", threaded+gunicornTLS, hup, 2),
		direct("puma", "http", defaultPuma+"tcp://ADDRESS", syscall.SIGUSR2, 20),
		direct("puma-tls", "https", defaultPuma+"ssl://ADDRESS?key=key.pem&cert=cert.pem", syscall.SIGUSR2, 20),
		direct("node", "http", node, term, 6), // a second later than it states
		direct("node-tls", "https", nodeTLS, term, 6),
		direct("node-h2", "https", nodeH2, term, 0),
		direct("go", "http", "./app ADDRESS HOST:0", term, 0),
		direct("go-tls", "https", "env GODEBUG=http2server=0 ./app HOST:0 ADDRESS", term, 0),
		direct("go-h2", "https", "./app HOST:0 ADDRESS", term, 0),
		nginx("nginx", "http", "ADDRESS", "", 0),
		nginx("nginx-tls", "https", "ADDRESS ssl", "", 0),
		nginx("nginx-h2", "https", "ADDRESS ssl http2", "", 0),
		apache("apache", "http", ""),
		apache("apache-tls", "https", apacheTLS),
		apache("apache-h2", "https", apacheTLS+"Protocols h2 http/1.1"),

		// Only these two have other settings, so that pushes also meet a stated time, and the GOAWAY of an idle server.
		nginx("nginx-states-8", "https", "ADDRESS ssl", "keepalive_timeout 8s 8s;", 8),
		nginx("nginx-h2-closes", "https", "ADDRESS ssl http2", "keepalive_timeout 4s;", 4),
	}
}

// start returns the backend, and the process that accepts its connections.
func (s site) start(t *testing.T) (*backend, *process.Process) {
	b := s.install(t, process.Host())
	if strings.Contains(s.command, "./app") {
		b.compile(t)
	}
	if s.nginx == "" && !s.apache {
		return b, b.launch(t, s.command, b.address)
	}

	upstream := process.Addresses(t, 1)[0]
	b.launch(t, s.command, upstream)
	if s.apache {
		return b, b.launchApache(t, "event", upstream)
	}
	return b, b.launchNginx(t, upstream)
}

// Both releases push to the same server at the same time: without pauses, after pauses that end just before the server
// closes, and through graceful restarts. Only a restart may cost a push.
func TestServersLoseNoMorePushesThanWithTheRelease(t *testing.T) {
	for _, s := range sites() {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			b, server := s.start(t)
			targets := map[string]string{"near": b.target("near"), "far": b.scheme + "://" + distant(t, b.address)}
			sides := untraced.startBoth(t, routes{targets: targets, trusted: b.file("cert.pem")})

			var busy, aimed, restarted [2]sync.Map
			together(gather(t, sides, "near", 8), func(n int, c *client) {
				for range 100 {
					c.record(&busy[n%2], "busy")
				}
			})
			together(gather(t, sides, "far", 3), func(n int, c *client) { c.aim(&aimed[n%2], s.closes, n/2) })
			s.restartUnder(t, server, gather(t, sides, "near", 9), &restarted)

			count := func(results *[2]sync.Map) (found failures) {
				for i, side := range sides {
					found.pushes[i], found.failed[i] = checkArrivals(t, b.requests(t, side), &results[i])
				}
				return found
			}
			for name, results := range map[string]*[2]sync.Map{"busy": &busy, "aimed": &aimed} {
				found := count(results)
				found.compare(t, s.name+", "+name)
				if found.failed[1] > found.failed[0] {
					t.Errorf("%s: more pushes have failed than in the release", name)
				}
			}
			count(&restarted).compare(t, s.name+", restarted")
		})
	}
}

// gather returns clients of both sides in turn, each in a topic of its own.
func gather(t *testing.T, sides [2]*side, namespace string, each int) (all []*client) {
	for n := range 2 * each {
		c := sides[n%2].connect(t, namespace)
		c.topic = fmt.Sprint(namespace, ":", n)
		all = append(all, c)
	}
	together(all, func(_ int, c *client) { c.expect("phx_join", script{}) })
	return all
}

// record makes a push with an event of its own, and stores whether it has succeeded.
func (c *client) record(results *sync.Map, kind string) {
	event := fmt.Sprint(kind, "-", c.topic, "-", len(c.frames))
	frame := c.call(c.topic, event, respond(200, replyOK))
	results.Store(event, succeeded(frame))
	if crashed(frame) {
		c.expect("phx_join", script{})
	}
}

// aim pauses for a little less than the times of the router and of the server, because a request fails if it is sent in
// the last round trip before its connection closes. All clients have the same pauses, so no connection is used between.
func (c *client) aim(results *sync.Map, closes float64, number int) {
	const stated = 3.5 // seconds by which the router stays below a stated time
	closes = cmp.Or(closes, 2)

	for _, seconds := range []float64{1, 1.5, max(closes-stated, 1.5), closes} {
		early := roundTrip / 4 * time.Duration(1+number)
		c.rest(time.Duration(seconds*float64(time.Second)) - early)
		c.record(results, "aimed")
	}
}

// restartUnder restarts a server three times while clients push.
func (s site) restartUnder(t *testing.T, server *process.Process, crowd []*client, results *[2]sync.Map) {
	over := make(chan struct{})
	var pushing sync.WaitGroup
	defer pushing.Wait()
	defer close(over)

	probe := crowd[0]
	for n, c := range crowd[2:] { // the sides keep their turns
		pushing.Go(func() {
			random := rand.New(rand.NewPCG(*seed, uint64(n)))
			for {
				c.record(&results[n%2], "restarted")
				select {
				case <-over:
					return
				case <-time.After(time.Duration(random.Int64N(int64(100 * time.Millisecond)))):
				}
			}
		})
	}

	const settled = 3 * time.Second // the release shares connections after 2 s
	serves := func() bool { return succeeded(probe.call(probe.topic, "probe", respond(200, replyOK))) }
	for range 3 {
		<-time.After(settled)
		if s.restart == syscall.SIGTERM {
			server.Stop(t)
			server.Launch(t)
		} else {
			must(t, server.Cmd.Process.Signal(s.restart))
		}

		// A server that is still starting would die of the next signal.
		<-time.After(settled)
		process.Eventually(t, 2*process.Patience, s.name+" serves again", serves)
	}
	server.Alive(t)
}
