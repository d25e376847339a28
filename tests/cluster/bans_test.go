package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/skein-mesh/skein/internal/failure"
	"github.com/skein-mesh/skein/pkg/wsframe"
	adminv1 "github.com/skein-mesh/skein/proto/gen/skein/admin/v1"
	routerv1 "github.com/skein-mesh/skein/proto/gen/skein/router/v1"
	"github.com/skein-mesh/skein/services/edge"
)

// banScene has a ban whose sockets are at the edge away. That edge also has another user and a guest, and the other
// edge has a member of the same topics.
type banScene struct {
	*fleet

	ban                      *ban
	away                     *edgeNode
	bystander, guest, member *client
}

func runBan(t *testing.T, routers int, kind banKind, f func(*testing.T, *banScene)) {
	t.Helper()

	// A patient edge keeps its channels during a short cut, as a paused one does.
	patient := func(cfg *edge.Config) { cfg.FailureTimeout = failure.Max }
	run(t, size{routers: routers, edges: 2, seed: 1, tokenKeys: tokenKeys(t), tuneEdge: patient}, func(c *fleet) {
		s := &banScene{fleet: c, ban: newBan(kind, "eve"), away: c.edges[0]}
		s.bystander = c.connectAs(s.away, "ada")
		s.guest = c.connect(s.away)
		s.member = c.connectAs(c.edges[1], "bob")
		s.bystander.join("plain:1")
		s.guest.join("plain:1")
		s.member.join(s.ban.topics[0])

		s.ban.connect(c, s.away)
		time.Sleep(time.Second) // virtual time
		s.mustPublish(c.routers[0], "before")
		eventually(c.t, time.Second, "the user reads", func() bool { return s.ban.received(s.away, "before") })
		f(c.t, s)
	})
}

// cutOff stops the packets between the edge and some routers, until the returned function is called.
func (s *banScene) cutOff(routers ...*routerNode) (heal func()) {
	set := func(cut bool) {
		for _, r := range routers {
			s.network.cut(s.away.host, r.host, cut)
		}
	}
	set(true)
	return func() { set(false) }
}

func (s *banScene) mustCall(r *routerNode) {
	s.t.Helper()
	eventually(s.t, time.Minute, "the call succeeds", func() bool {
		time.Sleep(200 * time.Millisecond) // virtual time
		return s.ban.call(s.fleet, r) == nil
	})
}

// callWithoutTheEdge cuts the edge off, and calls the first router. It first lets the streams end, because an attempt
// that waits in one of them would still arrive.
func (s *banScene) callWithoutTheEdge() (heal func()) {
	s.t.Helper()
	heal = s.cutOff(s.routers...)
	time.Sleep(5 * time.Second) // virtual time
	s.mustCall(s.routers[0])
	return heal
}

func (s *banScene) mustPublish(r *routerNode, event string) {
	s.t.Helper()
	eventually(s.t, time.Minute, "a publish succeeds", func() bool { return s.ban.publish(s.fleet, r, event) == nil })
}

// pushOften lets the banned user push for a while, so that some pushes wait at the edge when it returns.
func (s *banScene) pushOften(length time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end); {
		s.ban.sockets[s.away].push(s.ban.topics[0], "pushed", 1)
		time.Sleep(250 * time.Millisecond) // virtual time
	}
}

// checkBan follows the return of the edge. The event "after" may have been published before it.
func (s *banScene) checkBan() {
	s.t.Helper()
	s.pushOften(4 * time.Second)
	s.ban.rejoin()
	s.pushOften(4 * time.Second)
	s.mustPublish(s.routers[0], "after")
	time.Sleep(time.Second) // virtual time

	if s.ban.received(s.away, "after") {
		s.t.Error("the banned client has received a message")
	}
	if got := s.member.payloads(s.ban.topics[0], "pushed"); len(got) > 0 {
		s.t.Errorf("the banned client has pushed %d messages", len(got))
	}
}

// checkOpen compares which of the other sockets at the edge have stayed open.
func (s *banScene) checkOpen(bystander, guest bool) {
	s.t.Helper()
	if s.bystander.alive() != bystander || s.guest.alive() != guest {
		s.t.Errorf("open sockets: got user %t and guest %t, want %t and %t",
			s.bystander.alive(), s.guest.alive(), bystander, guest)
	}
	if !bystander && s.bystander.closeCode() != wsframe.CodeRestart {
		s.t.Errorf("got the close code %d, want %d", s.bystander.closeCode(), wsframe.CodeRestart)
	}
	if !s.member.alive() {
		s.t.Error("a socket of the other edge has closed")
	}
}

func TestBanHoldsWhileItsEdgeIsAway(t *testing.T) {
	for _, c := range []struct {
		kind    banKind
		seconds int
		leftOut bool // the call succeeds before the edge is back
	}{
		{disconnectUser, 2, false}, {disconnectUser, 5, false}, {disconnectUser, 15, true}, {disconnectUser, 60, true},
		{closeTopic, 15, true}, {closePrefix, 15, true}, {closeForAll, 15, true},
	} {
		t.Run(fmt.Sprintf("%s, %d s", c.kind, c.seconds), func(t *testing.T) {
			runBan(t, 2, c.kind, func(t *testing.T, s *banScene) {
				length := time.Duration(c.seconds) * time.Second
				back := time.Now().Add(length)
				time.AfterFunc(length, s.cutOff(s.routers...))
				time.Sleep(length / 2) // virtual time
				s.mustCall(s.routers[1])
				if leftOut := time.Now().Before(back); leftOut != c.leftOut {
					t.Fatalf("the call has left the edge out: got %t, want %t", leftOut, c.leftOut)
				}

				s.mustPublish(s.routers[0], "after")
				s.pushOften(time.Until(back))
				s.checkBan()
				s.checkOpen(!c.leftOut, c.kind != closeForAll)
			})
		})
	}
}

func TestBanOutlivesItsRouter(t *testing.T) {
	for routers := 1; routers <= 2; routers++ {
		t.Run(fmt.Sprint(routers, " routers"), func(t *testing.T) {
			runBan(t, routers, disconnectUser, func(_ *testing.T, s *banScene) {
				s.member.rejoinAfterErrors()
				heal := s.callWithoutTheEdge()
				s.kill(s.routers[0])
				s.addRouter("next")
				heal()
				s.checkBan()
				s.checkOpen(false, true)
			})
		})
	}
}

func TestBanReachesAnEdgeThroughAnotherRouter(t *testing.T) {
	runBan(t, 2, disconnectUser, func(t *testing.T, s *banScene) {
		heal := s.cutOff(s.routers[0])
		time.Sleep(time.Minute) // virtual time: the router forgets the edge
		s.mustCall(s.routers[0])
		time.Sleep(100 * time.Millisecond) // virtual time
		if got := s.ban.sockets[s.away].closeCode(); got != wsframe.CodeGoingAway {
			t.Errorf("got the close code %d, want %d", got, wsframe.CodeGoingAway)
		}

		heal()
		s.checkBan()
		s.checkOpen(true, true)
	})
}

func TestDisconnectOfAConnectionHoldsAlthoughItsEdgeIsNotFound(t *testing.T) {
	runBan(t, 1, closeForAll, func(t *testing.T, s *banScene) {
		conn, err := s.network.dialer("10.8.0.5")(s.routers[0].grpc)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		list, err := adminv1.NewAdminServiceClient(conn).ListConnections(t.Context(),
			&adminv1.ListConnectionsRequest{Topic: s.ban.topics[1]})
		if err != nil || len(list.GetConnections()) != 1 {
			t.Fatalf("got %v and %v, want one connection", list, err)
		}

		target := &routerv1.DisconnectRequest_ConnectionId{ConnectionId: list.GetConnections()[0].GetConnectionId()}
		req := &routerv1.DisconnectRequest{Target: target}
		heal := s.cutOff(s.routers...)
		for _, want := range []codes.Code{codes.Unavailable, codes.NotFound} {
			time.Sleep(6 * time.Second) // virtual time
			_, err := routerv1.NewRouterServiceClient(conn).Disconnect(t.Context(), req)
			if status.Code(err) != want {
				t.Fatalf("got %v, want %v", err, want)
			}
		}

		heal()
		s.checkBan()
		s.checkOpen(false, false)
	})
}

func TestIsolatedRouterRejectsABanAndDisconnectsNobody(t *testing.T) {
	runBan(t, 3, disconnectUser, func(t *testing.T, s *banScene) {
		isolated := s.routers[0]
		back := s.pause(slowProcess{host: isolated.host, gossip: isolated.gossip}, 20*time.Second)
		s.network.cut(isolated.host, everyHost, false) // backends still reach it
		for _, host := range []string{s.routers[1].host, s.routers[2].host, s.edges[0].host, s.edges[1].host} {
			s.network.cut(isolated.host, host, true)
			time.AfterFunc(time.Until(back), func() { s.network.cut(isolated.host, host, false) })
		}

		time.Sleep(15 * time.Second) // virtual time
		if err := s.ban.call(s.fleet, isolated); !strings.Contains(status.Convert(err).Message(), "cut off") {
			t.Errorf("got %v, want a rejection", err)
		}

		s.mustCall(s.routers[1])
		time.Sleep(time.Until(back)) // virtual time
		s.checkBan()
		s.checkOpen(true, true)
	})
}

func TestOnlyAMissedBanDisconnectsOtherUsers(t *testing.T) {
	for name, c := range map[string]struct {
		routers int
		fault   func(*banScene)
	}{
		"the edge is away": {2, func(s *banScene) {
			defer s.cutOff(s.routers...)()
			time.Sleep(15 * time.Second) // virtual time
		}},
		"a router crashes": {2, func(s *banScene) { s.kill(s.routers[0]) }},
		"the only router crashes, and is replaced late": {1, func(s *banScene) {
			s.kill(s.routers[0])
			time.Sleep(15 * time.Second) // virtual time
			s.addRouter("r1")
		}},
		"the routers roll": {2, func(s *banScene) {
			for range 2 {
				s.restart(s.routers[0])
				s.converged(2)
				s.mustCall(s.routers[0])
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runBan(t, c.routers, disconnectUser, func(_ *testing.T, s *banScene) {
				s.mustCall(s.routers[0])
				c.fault(s)
				s.checkBan()
				s.checkOpen(true, true)
			})
		})
	}
}

func TestSuspendedClientsAreSilentUntilTheirTurn(t *testing.T) {
	runBan(t, 1, disconnectUser, func(t *testing.T, s *banScene) {
		crowd := make([]*client, 200)
		for i := range crowd {
			crowd[i] = s.connectAs(s.away, fmt.Sprint("u", i))
			crowd[i].send(s.ban.topics[0], "phx_join", "{}")
		}
		last := crowd[len(crowd)-1]
		last.wait("1")

		heal := s.callWithoutTheEdge()
		heal()
		eventually(t, 10*time.Second, "the first socket closes", func() bool { return !s.bystander.alive() })

		last.send(s.ban.topics[0], "phx_join", "{}")
		last.push(s.ban.topics[0], "pushed", 1)
		s.mustPublish(s.routers[0], "after")
		time.Sleep(time.Second) // virtual time
		if got := last.payloads(s.ban.topics[0], "after"); !last.alive() || len(got) > 0 {
			t.Errorf("got open %t and the messages %v, want an open socket without any", last.alive(), got)
		}
		s.checkBan()
		if last.closeCode() != wsframe.CodeRestart {
			t.Errorf("got the close code %d, want %d", last.closeCode(), wsframe.CodeRestart)
		}
	})
}

// request sends one request of the banned user to the edge, and returns the whole body of the response.
func (s *banScene) request(method, path string, query url.Values, body string) (string, error) {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return s.network.dial(ctx, "10.9.9.9", address)
	}
	web := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: time.Minute}
	address := "http://" + s.away.clients + "/socket/" + path + "?" + query.Encode()
	req, err := http.NewRequestWithContext(s.t.Context(), method, address, strings.NewReader(body))
	if err != nil {
		return "", err
	}

	req.Header.Set("Content-Type", "application/x-ndjson")
	resp, err := web.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

// pollAll joins a topic over long-poll, and returns all responses up to the end of the session.
func (s *banScene) pollAll(token string) (all string, err error) {
	query := url.Values{"vsn": {"2.0.0"}, "token": {token}}
	for opened := false; ; opened = true {
		text, err := s.request(http.MethodGet, "longpoll", query, "")
		if err != nil {
			return all, err
		}
		all += text

		var response struct {
			Status int
			Token  string
		}
		if err := json.Unmarshal([]byte(text), &response); err != nil || (opened && response.Status >= 400) {
			return all, err
		}
		if response.Token != "" {
			query.Set("token", response.Token)
		}
		if !opened {
			join := fmt.Sprintf(`["1","1",%q,"phx_join",{}]`, s.ban.topics[0])
			if _, err := s.request(http.MethodPost, "longpoll", query, join); err != nil {
				return all, err
			}
		}
	}
}

func TestBanHoldsOverHTTPTransports(t *testing.T) {
	for name, read := range map[string]func(s *banScene, token string) (string, error){
		"long-poll": (*banScene).pollAll,
		"server-sent events": func(s *banScene, token string) (string, error) {
			return s.request(http.MethodGet, "sse", url.Values{"token": {token}, "topic": {s.ban.topics[0]}}, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runBan(t, 1, disconnectUser, func(t *testing.T, s *banScene) {
				token, ended := tokenOf(t, s.ban.user), make(chan string, 1)
				go func() {
					text, err := read(s, token)
					if err != nil {
						t.Errorf("the connection has not ended: %v", err)
					}
					ended <- text
				}()
				time.Sleep(time.Second) // virtual time
				s.mustPublish(s.routers[0], "earlier")
				time.Sleep(time.Second) // virtual time

				heal := s.callWithoutTheEdge()
				s.mustPublish(s.routers[0], "afterwards")
				heal()
				if got := <-ended; !strings.Contains(got, "earlier") || strings.Contains(got, "afterwards") {
					t.Errorf("got %s, want only the earlier message", got)
				}
			})
		})
	}
}
