package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	handlerv1 "github.com/skein-mesh/skein/proto/gen/skein/handler/v1"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// loginApp logs every client in as ada, with the claims of its parameter claims.
type loginApp struct {
	handlerv1.UnimplementedChannelHandlerServer
}

func (loginApp) Connect(_ context.Context, r *handlerv1.ConnectRequest) (*handlerv1.ConnectResponse, error) {
	return &handlerv1.ConnectResponse{User: "ada", Claims: r.GetParams()["claims"], Assigns: `{"team":8}`}, nil
}

func (loginApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	request := struct {
		Params map[string]string `json:"params"`
	}{map[string]string{"claims": "null"}}
	json.NewDecoder(r.Body).Decode(&request)
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"user":"ada","claims":%s,"assigns":{"team":8}}`, request.Params["claims"])
}

func loginOverHTTP(t *testing.T) string {
	app := httptest.NewServer(loginApp{})
	t.Cleanup(app.Close)
	return app.URL
}

func loginOverGRPC(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	app := grpc.NewServer()
	handlerv1.RegisterChannelHandlerServer(app, loginApp{})
	go app.Serve(l)
	t.Cleanup(app.Stop)
	return l.Addr().String()
}

const loginRules = `
connect: handler
connect_timeout: 30s
join_rejection_delay: 0s
sse: true
namespaces:
  - {topics: "team:{team}", push: relay}
  - {topics: "room:*", join: token, push: relay}
  - {topics: list, join: open, push: relay, presence: {key: claims.sub, meta: [claims.name]}}
connect_handler: `

func claimsParam(claims string) string { return "&claims=" + url.QueryEscape(claims) }

// login returns the socket for a query, or nil after a refusal.
func (s *served) login(query string) *wsclient.Conn {
	s.t.Helper()
	c, _, err := wsclient.Upgrade(s.t.Context(), s.Listen, "/socket/websocket?vsn=2.0.0"+query, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	if c != nil {
		s.t.Cleanup(func() { c.Close() })
	}
	return c
}

// frameWith skips the frames that lack a text.
func frameWith(t *testing.T, c *wsclient.Conn, text string) string {
	t.Helper()
	for {
		if frame := next(t, c); strings.Contains(frame, text) {
			return frame
		}
	}
}

func TestRulesReadTheClaimsOfAConnectHandler(t *testing.T) {
	for _, target := range []string{loginOverHTTP(t), loginOverGRPC(t)} {
		s := serve(t, loginRules+target)
		c := s.login("")
		if joins(t, c, "team:8") || joins(t, c, "room:1") || !joins(t, c, "list") {
			t.Error("a user and assigns count as a token")
		}
		frameWith(t, c, `"ada":`)

		c = s.login(claimsParam(`{"sub":"bob","team":7,"name":"Ada","topics":["team:*","room:1"],"push":["team:*"]}`))
		for topic, want := range map[string]bool{"team:7": true, "team:8": false, "room:1": true, "room:2": false} {
			if joins(t, c, topic) != want {
				t.Errorf("%s: the join of %s: want %t", target, topic, want)
			}
		}
		c.Text(`["1","2","room:1","say",{}]`)
		frameWith(t, c, "not allowed by token")
		joins(t, c, "list")
		if list := frameWith(t, c, `"name":"Ada"`); strings.Contains(list, `"bob"`) {
			t.Errorf("sub is not the user: %s", list)
		}

		for claims, want := range map[string]int{`{"exp":3600}`: 403, `{"exp":1893456000000}`: 502, `{"topics":null}`: 502, `7`: 502} {
			if status, _ := get(t, "http://"+s.Listen+"/socket/sse?topic=list"+claimsParam(claims)); status != want {
				t.Errorf("%s: %s: got %d, want %d", target, claims, status, want)
			}
		}
	}
}

func TestTheClaimsOfAConnectHandlerMustListTheTopic(t *testing.T) {
	for _, target := range []string{loginOverHTTP(t), loginOverGRPC(t)} {
		s := serve(t, loginRules+target)
		c := s.login(claimsParam(`{"team":7}`))
		if joins(t, c, "room:1") || !joins(t, c, "team:7") || !joins(t, s.login(claimsParam(`{"topics":["room:1"]}`)), "room:1") {
			t.Errorf("%s: the claims open other topics than they name", target)
		}
	}
}

func TestTheClaimsOfAConnectHandlerAreAddedToEachToken(t *testing.T) {
	keys := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keys, []byte(oldSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	s := serve(t, "token_secrets: "+keys+loginRules+loginOverHTTP(t))
	c := s.login(claimsParam(`{"team":[7,9],"push":[]}`) + "&token=" + sign(t, oldSecret, "team:7"))
	if !joins(t, c, "team:7") || joins(t, c, "team:9") {
		t.Error("the socket needs the team of the handler and the topics of the token")
	}
	wider := sign(t, oldSecret, "*")
	c.Text(`["1","2","team:7","skein:token",{"token":"` + wider + `"}]`)
	frameWith(t, c, `"status":"ok"`)
	if !joins(t, c, "team:9") || joins(t, c, "team:8") {
		t.Error("a renewal has lost the claims of the handler")
	}
	c.Text(`["1","3","room:1","phx_join",{"token":"` + wider + `"}]`)
	frameWith(t, c, `"status":"ok"`)
	c.Text(`["1","4","room:1","say",{}]`)
	frameWith(t, c, "not allowed by token")
}

func TestTheClaimsOfAConnectHandlerNameTheTenant(t *testing.T) {
	arrived, release := make(chan struct{}), make(chan struct{})
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		close(arrived)
		<-release
	}))
	defer app.Close()
	defer close(release)
	s := serve(t, "tenant_claim: team\nconnect: handler\nconnect_timeout: 30s\nconnect_handler: "+loginOverHTTP(t)+
		"\nnamespaces: [{topics: a, join: open, push: handler, timeout: 30s, handler: '"+app.URL+"'}]")
	c := s.login(claimsParam(`{"team":7}`))
	joins(t, c, "a")
	c.Text(`["1","2","a","say",{}]`)
	<-arrived
	if _, metrics := get(t, "http://"+s.Admin+"/metrics"); !strings.Contains(metrics, `tenant="7"`) {
		t.Error("the call does not count for the team of the claims")
	}
}

func TestSupabaseClientsHaveTheClaimsOfAConnectHandler(t *testing.T) {
	s := serve(t, "supabase: true\nconnect: handler\nconnect_timeout: 30s\njoin_rejection_delay: 0s\nconnect_handler: "+loginOverHTTP(t)+
		"\nnamespaces: [{topics: 'realtime:team:{team}', push: relay}]")
	query := "?vsn=2.0.0&apikey=sb_publishable_a" + claimsParam(`{"team":7}`)
	c, _, err := wsclient.Upgrade(t.Context(), s.Listen, "/realtime/v1/websocket"+query, nil)
	if c == nil {
		t.Fatal("no socket:", err)
	}
	defer c.Close()
	// Without a session of Supabase, its clients send their key as the token.
	for team, want := range map[string]string{"7": `"status":"ok"`, "8": "not allowed for this user"} {
		c.Text(`["1","1","realtime:team:` + team + `","phx_join",{"config":{"private":true},"access_token":"sb_publishable_a"}]`)
		if reply := frameWith(t, c, "phx_reply"); !strings.Contains(reply, want) {
			t.Fatalf("team %s: %s", team, reply)
		}
	}
	c.Text(`["1","2","realtime:team:7","access_token",{"access_token":"sb_publishable_a"}]`)
	for team, want := range map[string]int{"7": http.StatusAccepted, "8": http.StatusForbidden} {
		body := `{"messages":[{"topic":"team:` + team + `","event":"news","payload":{},"private":true}]}`
		if status, text := request(s.Listen+"/realtime/v1/api/broadcast"+query, body, "Content-Type", "application/json"); status != want {
			t.Fatalf("a broadcast to team %s: %d %s", team, status, text)
		}
	}
	frameWith(t, c, "news")
}

func TestEveryTransportEndsWithItsLogin(t *testing.T) {
	s := serve(t, loginRules+loginOverHTTP(t))
	base := "http://" + s.Listen + "/socket/"
	poll := func(query string) (response struct {
		Status int    `json:"status"`
		Token  string `json:"token"`
	},
	) {
		_, body := get(t, base+"longpoll?vsn=2.0.0"+query)
		json.Unmarshal([]byte(body), &response)
		return response
	}
	// A slow machine needs a longer session to connect in time.
	for seconds := int64(2); seconds < 60; seconds *= 2 {
		exp := time.Now().Unix() + seconds
		query := claimsParam(fmt.Sprintf(`{"team":7,"exp":%d}`, exp))
		idle := s.login(query)
		session := poll(query)
		status, events := get(t, base+"sse?topic=team:7"+query)
		if status != http.StatusOK {
			continue
		}
		if time.Now().Unix() < exp || !strings.Contains(events, "authorization expired") || strings.Contains(events, "token") {
			t.Errorf("the stream has ended with %s", events)
		}
		if code, err := idle.Ending(time.Minute); code != 1012 {
			t.Errorf("the socket got %d, %v", code, err)
		}
		if got := poll("&token=" + url.QueryEscape(session.Token)); session.Token == "" || got.Status != http.StatusInternalServerError {
			t.Errorf("long-poll got %+v, and then %+v", session, got)
		}
		return
	}
	t.Error("no stream has opened")
}
