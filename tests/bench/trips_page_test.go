//go:build bench && linux

package bench

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/skein-mesh/skein/internal/tlsfiles"
	"github.com/skein-mesh/skein/internal/tlsfiles/tlstest"
)

// pageRules continue [tripRules].
const pageRules = `  - {topics: "private:*", join: token, push: relay}
  - {topics: "busy:*", join: open, push: relay, history: {size: 1000}}
`

// pageWorld is an app and a fleet with a distant page.
type pageWorld struct {
	site

	// These are nil for Centrifugo, whose page is a [caller].
	page  *driver // drivers/page.mjs
	fleet *server

	scheme string // of the app and the edges
	moved  bool
}

func pageTrips() tripTable {
	type world = *pageWorld
	// inPage measures a command of the driver. For Centrifugo, it uses instead, if that is not nil.
	inPage := func(command string, instead func(world) float64) func(world) float64 {
		return func(w world) float64 {
			switch {
			case w.page != nil:
				return usually(w.t, func() float64 { return w.inPage(command) })
			case instead != nil:
				return usually(w.t, func() float64 { return instead(w) })
			}
			return absent
		}
	}
	gapOf := func(client string) func(world) float64 {
		return func(w world) float64 { return w.gapInMove(client) }
	}

	return distance[world]{
		title:    "link to the page",
		variants: []string{"without TLS", "with TLS"},
		start:    startPageWorld,
		operations: []operation[world]{
			{"a plain `fetch`", limits(1), 0, inPage("fetch", nil)},
			{"the first data of a query with `loadEarly`", limits(1), 0, inPage("firstQueryAtOnce", nil)},
			{"the first data of a query by default", limits(5, 6), 0, inPage("firstQuery", nil)},
			{"a later query", limits(2), 0, inPage("laterQuery", nil)},
			{"connecting and joining, with a token at hand", limits(3, 4), 0, inPage("connect", world.connect)},
			{"the same with server-sent events", limits(2, 3), 0, inPage("follow", world.follow)},
			{"the same with long-poll", limits(4, 6), 0, inPage("connectLongPoll", nil)},
			{"a push over long-poll", limits(1), 0, inPage("pushLongPoll", nil)},
			{"a join, until its presence list", limits(1), 0, inPage("presence", world.list)},
			{"20 `send` calls", limits(1), 0, inPage("send", world.send)},
			{"a join that needs a new token", limits(3), 0, inPage("renew", nil)},
			{"the gap in a planned move: `SkeinClient`", limits(3, 4), 0, gapOf("client")},
			{"the same with phoenix.js", limits(3, 4), 0, gapOf("phoenix")},
			{"the same with server-sent events and `follow`", limits(2, 3), 0, gapOf("follow")},
		},
	}
}

// inPage gives each command a new link to the edges, so that it finds no open connection of an earlier one.
func (w *pageWorld) inPage(command string) float64 {
	return w.page.run(command + " " + w.scheme + newLink(w.t, w.fleet.listen[0]).address)
}

func (w *pageWorld) connect() float64 {
	return tripsOf(func() {
		c := w.dial()
		c.join(newTopic("kept"))
		c.await(okReply, len(c.dialect.greeting()))
	})
}

func (w *pageWorld) follow() float64 { return tripsOf(func() { w.openStream(newTopics("kept", 1)) }) }

func (w *pageWorld) list() float64 {
	c := w.open()
	return tripsOf(func() { c.joinWithList(newTopic("listed")) })
}

func (w *pageWorld) send() float64 {
	c, topic := w.open(), newTopic("kept")
	c.join(topic)
	return tripsOf(func() { c.send(topic, 20) })
}

// gapInMove returns the longest time without messages while an edge stops. All kinds of clients share one move.
func (w *pageWorld) gapInMove(client string) float64 {
	if w.page == nil {
		return absent
	}

	if !w.moved {
		w.moved = true
		edges := newLink(w.t, w.fleet.listen[0])
		w.page.run("beginMove " + w.scheme + edges.address)
		edges.target.Store(&w.fleet.listen[1])
		w.fleet.edges[0].Stop(w.t)
		w.page.run("endMove")
	}
	return w.page.run("gap " + client)
}

func startPageWorld(t *testing.T, c contender, variant string) (*pageWorld, bool) {
	if c != centrifugo && c.source == "" {
		return nil, false
	}

	w := &pageWorld{site: site{t: t, dialect: dialectOf(c)}, scheme: "http://"}
	secure := variant == "with TLS"
	var files tlsfiles.TLS
	if secure {
		files = tlstest.New(t).Files(t, t.TempDir(), tlstest.Leaf{Name: "site"})
		w.tls, w.scheme = trusting(t, files.CA), "https://"
	}

	if c == centrifugo {
		const prefix = "CENTRIFUGO_HTTP_SERVER_TLS_"
		node := startDistantNode(t, fmt.Sprint(prefix, "ENABLED=", secure), prefix+"CERT_PEM="+files.Cert,
			prefix+"KEY_PEM="+files.Key)
		w.address = newLink(t, node.listen[0]).address
		return w, true
	}

	secret, file := rand.Text()+"!"+rand.Text(), filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(file, asJWK(secret), 0o600))
	w.fleet = c.start(t, setup{
		edges: 2, cert: files.Cert, key: files.Key, flags: []string{"--connect", "token", "--token-keys", file},
		config: tripRules + pageRules,
	})
	c.addPresence(t, w.fleet, nil)

	app := httptest.NewUnstartedServer(pageRoutes(secret))
	startWebServer(t, app, secure, files)
	appLink := newLink(t, app.Listener.Addr().String())

	page := nodeCommand(c, "page.mjs", w.scheme+appLink.address, "http://"+w.fleet.http[0])
	page.Env = append(page.Env, "NODE_EXTRA_CA_CERTS="+files.CA)
	w.page = startDriver(t, page)
	return w, true
}

// pageRoutes serves the data of a page, and tokens that allow the topics in the query.
func pageRoutes(secret string) http.Handler {
	routes := http.NewServeMux()
	routes.HandleFunc("GET /items", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `[{"id":1}]`) })
	routes.HandleFunc("GET /token", func(w http.ResponseWriter, r *http.Request) {
		topics := append([]string{"kept:*", "listed:*", "busy:*"}, r.URL.Query()["topic"]...)
		claims := jwt.MapClaims{"sub": "ada", "exp": time.Now().Add(time.Hour).Unix(), "topics": topics}
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(secret))
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprintf(w, "%q", token)
	})
	return routes
}

func trusting(t *testing.T, authority string) *tls.Config {
	t.Helper()
	certificate, err := os.ReadFile(authority)
	check(t, err)

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	return &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}
}
