package server

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/reload"
	"github.com/skein-mesh/skein/internal/token"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// changing is a fleet with a file. In its text, KEYS and HANDLER stand for a file and a backend.
type changing struct {
	*Reloading

	reloader      *reload.Reloader[Config]
	t             *testing.T
	address, file string
	keys          string
	names         *strings.Replacer
}

var oldSecret, newSecret = strings.Repeat("old-", 10), strings.Repeat("new-", 10)

func startChanging(t *testing.T, text string) *changing {
	t.Helper()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if strings.HasSuffix(r.URL.Path, "/push") {
			fmt.Fprintf(w, `{"reply":{"status":"ok","response":{"at":%q}}}`, r.URL.Path)
		} else {
			fmt.Fprint(w, "{}")
		}
	}))
	t.Cleanup(backend.Close)
	f := &changing{t: t, file: filepath.Join(t.TempDir(), "skein.yaml"), keys: filepath.Join(t.TempDir(), "keys")}
	f.names = strings.NewReplacer("KEYS", fmt.Sprintf("[%q]", f.keys), "HANDLER", backend.URL, "; ", "\n")
	f.write(f.keys, oldSecret+"\n"+newSecret)
	f.write(f.file, text+"\n...")
	var err error
	src := conf.Source{Args: []string{"--config", f.file, "--listen", "127.0.0.1:0"}, Getenv: func(string) string { return "" }}
	f.reloader, _, err = reload.Load(Default, src, ownOptions[Config])
	if err != nil {
		t.Fatal(err)
	}
	f.Reloading = newReloading(f.reloader)
	ctx, cancel := context.WithCancel(context.Background())
	r, w := io.Pipe()
	go func() { w.CloseWithError(f.Run(ctx, nil, w, io.Discard)) }()
	t.Cleanup(func() {
		cancel()
		if _, err := io.ReadAll(r); err != nil {
			t.Error(err)
		}
	})
	banner := make([]byte, 4096)
	if _, err := r.Read(banner); err != nil {
		t.Fatal(err)
	}
	f.address = fleet{banner: string(banner)}.find(t, `Demo +http://([^\s/]+)`)
	return f
}

func (f *changing) write(path, text string) {
	f.t.Helper()
	if err := os.WriteFile(path, []byte(f.names.Replace(text)+"\n"), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

func (f *changing) reload(text string) {
	f.t.Helper()
	f.write(f.file, text+"\n...")
	if result := f.reloader.Reload(f.t.Context(), "test"); result.GetProblem() != "" || len(result.GetNeedsRestart()) > 0 {
		f.t.Fatal(result)
	}
}

func sign(t *testing.T, secret, topics string) string {
	t.Helper()
	signer, err := token.NewSigner([]byte(secret), "HS256")
	if err != nil {
		t.Fatal(err)
	}
	text, err := signer.Sign(map[string]any{"sub": "ada", "topics": []string{topics}}, "")
	if err != nil {
		t.Fatal(err)
	}
	return text
}

type socket struct {
	*wsclient.Conn

	t *testing.T
}

func (f *changing) connect(token string) (socket, error) {
	c, _, err := wsclient.Upgrade(f.t.Context(), f.address, "/socket/websocket?vsn=2.0.0&token="+token, http.Header{"Origin": {"https://app.example"}})
	if c != nil {
		f.t.Cleanup(func() { c.Close() })
	}
	return socket{c, f.t}, err
}

// until returns the frames up to the one that contains a text, or up to the end of the socket.
func (s socket) until(text string) (frames string) {
	_ = s.SetDeadline(time.Now().Add(time.Minute))
	for !strings.Contains(frames, text) {
		_, data, err := s.Read()
		if frames += string(data) + "\n"; err != nil {
			return frames + err.Error()
		}
	}
	return frames
}

func (s socket) send(event, payload string) string {
	_ = s.Text(fmt.Sprintf(`["1",%q,"t:ada",%[1]q,%s]`, event, payload)) // the read reports a closed socket
	return s.until(fmt.Sprintf(`%q,"t:ada","phx_reply"`, event))
}

// join returns when the edge has finished a join, which is a moment after the reply. A reload within
// that moment would make the client join again. Pushes wait for the end of the join.
func (s socket) join(params string) {
	s.t.Helper()
	if got := s.send("phx_join", params); !strings.Contains(got, `"ok"`) {
		s.t.Fatal(got)
	}
	s.send("joined", "{}")
}

func TestOpenConnectionsFollowAReload(t *testing.T) {
	const (
		keys    = "token_secrets: KEYS; check_origin: https://app.example; "
		common  = keys + "connect: open; "
		public  = "join: open, push: relay"
		private = "join: token, push: relay"
		relayed = `[null,null,"t:ada","e",{}]`
	)
	ns := func(rules string) string { return common + `namespaces: [{topics: "t:*", ` + rules + `}]` }
	member, stranger := sign(t, oldSecret, "t:*"), sign(t, oldSecret, "other")
	for name, c := range map[string]struct {
		before, after      string
		between            string // a reload before the last one; empty for none
		socket, join       string // tokens
		await, want, again string // in the frames before a push, up to its reply, and in the reply to another join
	}{
		"another namespace":         {before: ns(public), after: common + `namespaces: [{topics: "t:*", join: open, push: relay}, {topics: u, join: token, push: relay}]`, want: relayed},
		"a longer prefix":           {before: ns(public), after: common + `namespaces: [{topics: "t:*", join: token, push: relay}, {topics: "t:a*", join: open, push: relay}]`, want: relayed},
		"removed":                   {before: ns(public), after: common + `namespaces: [{topics: u, join: open, push: relay}]`, await: "rules changed", again: "unmatched topic"},
		"private, without a token":  {before: ns(public), after: ns(private), await: "token required", again: "token required"},
		"private, socket's token":   {before: ns(public), after: ns(private), socket: member, want: relayed},
		"private, join's token":     {before: ns(public), after: ns(private), join: member, want: relayed},
		"private, first keys":       {before: "check_origin: off", after: ns(private), join: member, want: relayed},
		"first keys, for a socket":  {before: "check_origin: off", after: keys + `connect: token; namespaces: [{topics: "t:*", ` + private + `}]`, socket: member, want: relayed, again: `"ok"`},
		"first keys, with a sender": {before: `{check_origin: off, namespaces: [{topics: "t:*", join: open, push: relay, sender: from}]}`, after: ns(private + ", sender: from"), socket: member, want: `"ada"}`},
		"first keys, forged token":  {before: "check_origin: off", after: ns(private), socket: sign(t, strings.Repeat("x-", 20), "*"), await: "token required"},
		"private again":             {before: ns(private), between: ns(public), after: ns(private), join: member, want: relayed},
		"private, another's token":  {before: ns(public), after: ns(private), socket: member, join: stranger, await: "not allowed by token"},
		"private, forged token":     {before: ns(public), after: ns(private), join: sign(t, strings.Repeat("x-", 20), "*"), await: "token invalid"},
		"first keys for a sender": {
			before: `check_origin: off; namespaces: [{topics: "t:*", join: open, push: relay, sender: from}]`, after: ns(private + ", sender: from"), join: member, want: `{"from":"ada"}`,
		},
		"bound to its user":         {before: ns(private), after: common + `namespaces: [{topics: "t:{sub}", push: relay}]`, join: member, want: relayed},
		"bound to another claim":    {before: ns(private), after: common + `namespaces: [{topics: "t:{org}", push: relay}]`, join: member, await: "not allowed for this user"},
		"opened":                    {before: ns(private), after: ns(public), join: member, want: relayed},
		"read-only":                 {before: ns(public), after: ns("join: open, push: deny"), want: "push not allowed"},
		"other events":              {before: ns(public), after: ns(public + ", client_events: [f]"), want: "event not allowed"},
		"a sender":                  {before: ns(public), after: ns(public + ", sender: from"), join: member, want: `{"from":"ada"}`},
		"a history":                 {before: ns(public), after: ns(public + ", history: {size: 10}"), want: `"t:ada","e",{}]`},
		"a handler for pushes":      {before: ns(public), after: ns("join: open, push: handler, handler: HANDLER/a"), want: "/a/push"},
		"a moved handler":           {before: ns("join: handler, push: handler, handler: HANDLER/a"), after: ns("join: handler, push: handler, handler: HANDLER/b"), want: "/b/push"},
		"a removed handler":         {before: ns("join: handler, push: handler, handler: HANDLER/a"), after: ns(public), want: relayed},
		"a handler for joins":       {before: ns(public), after: ns("join: handler, push: relay, handler: HANDLER"), await: "rules changed", again: `"ok"`},
		"another origin added":      {before: ns(public), after: "check_origin: [https://app.example, https://b.example]", want: relayed},
		"its origin removed":        {before: ns(public), after: "check_origin: https://b.example", await: "closed with code 1001"},
		"a token needed to connect": {before: ns(public), after: keys + "connect: token", await: "closed with code 1001"},
		"it has connected with one": {before: ns(public), after: keys + "connect: token", socket: member, want: relayed},
		"a connect handler":         {before: ns(public), after: keys + "connect: handler; connect_handler: HANDLER", await: "closed with code 1012"},
		"a moved connect handler": {
			before: keys + "connect: handler; connect_handler: HANDLER/a", after: keys + "connect: handler; connect_handler: HANDLER/b", want: relayed,
		},
		"another issuer": {before: ns(private), after: ns(private) + "; token_issuer: us", join: member, await: "skein:token_expired", want: relayed},
		"lower limits":   {before: ns(public), after: ns(public) + "; max_joins: 1; sockets_per_ip: 1; idle_timeout: 5m; outbox_bytes: 1MiB", want: relayed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startChanging(t, c.before)
			s, err := f.connect(c.socket)
			if err != nil {
				t.Fatal(err)
			}
			params := fmt.Sprintf(`{"token":%q}`, c.join)
			s.join(params)
			if c.between != "" {
				f.reload(c.between)
			}
			f.reload(c.after)
			if got := s.until(c.await); !strings.Contains(got, c.await) {
				t.Fatalf("got %s, want %s", got, c.await)
			}
			if c.want != "" {
				if got := s.send("e", "{}"); !strings.Contains(got, c.want) || strings.Contains(got, "phx_error") {
					t.Errorf("got %s, want %s", got, c.want)
				}
			}
			if c.again != "" {
				if got := s.send("phx_join", params); !strings.Contains(got, c.again) {
					t.Errorf("another join got %s, want %s", got, c.again)
				}
			}
		})
	}
}

func TestChannelsOfARemovedKeyNeedANewToken(t *testing.T) {
	const rules = `token_secrets: KEYS; connect: open; check_origin: off; namespaces: [{topics: "t:*", join: token, push: relay}]; token_grace: `
	f := startChanging(t, rules+"1h")
	var sockets []socket
	for _, secret := range []string{oldSecret, oldSecret, newSecret} {
		s, err := f.connect(sign(t, secret, "*"))
		if err != nil {
			t.Fatal(err)
		}
		s.join("{}")
		sockets = append(sockets, s)
	}
	renews, stays, current := sockets[0], sockets[1], sockets[2]
	f.write(f.keys, newSecret)
	for _, s := range []socket{renews, stays} {
		if got := s.until("skein:token_expired"); !strings.Contains(got, "grace_ms") {
			t.Fatal(got)
		}
	}
	if got := renews.send("skein:token", fmt.Sprintf(`{"token":%q}`, sign(t, newSecret, "*"))); !strings.Contains(got, `"ok"`) {
		t.Fatal(got)
	}
	f.reload(rules + "0s")
	if got := stays.until("phx_error"); !strings.Contains(got, "token expired") {
		t.Errorf("without a new token: %s", got)
	}
	for _, s := range []socket{renews, current} {
		if got := s.send("e", "{}"); !strings.Contains(got, `"ok"`) || strings.Contains(got, "expired") {
			t.Errorf("with a token of the new key: %s", got)
		}
	}
}

func TestLimitsFollowAReload(t *testing.T) {
	f := startChanging(t, "check_origin: off")
	s, err := f.connect("")
	if err != nil {
		t.Fatal(err)
	}
	s.join("{}")
	f.reload("check_origin: off; sockets_per_ip: 1; max_frame_size: 1KiB")
	if second, err := f.connect(""); err == nil && second.Conn != nil {
		t.Error("a second socket of the address is accepted")
	}
	if got := s.send("e", fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", 2000))); !strings.Contains(got, "1009") {
		t.Errorf("a large frame got %.200s", got)
	}
}
