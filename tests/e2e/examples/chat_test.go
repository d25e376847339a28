//go:build e2e

package examples

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/skein-mesh/skein/tests/process"
	"github.com/skein-mesh/skein/tests/wsclient"
)

// chat is a running example.
type chat struct {
	*process.Process
	listen, page string
}

// start runs the command from the README of an example, with free ports.
func start(t *testing.T, folder string, command ...string) *chat {
	t.Helper()
	folder = filepath.Join(process.Root(), "examples", folder)
	a := process.Addresses(t, 4)
	config, err := os.ReadFile(filepath.Join(folder, "skein.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	const usual = "127.0.0.1:50051"
	if !strings.Contains(string(config), usual) {
		t.Fatalf("skein.yaml does not contain the backend address %s", usual)
	}
	file := filepath.Join(t.TempDir(), "skein.yaml")
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(string(config), usual, a[1])), 0o600); err != nil {
		t.Fatal(err)
	}
	p := process.New(t, filepath.Base(folder), command[0], "", command[1:]...).In(folder).AsGroup().With(
		"SKEIN_BIN="+filepath.Dir(process.Built(t, "skein")), "SKEIN_LISTEN="+a[0], "SKEIN_GRPC="+a[2],
		"CHAT_CONFIG="+file, "CHAT_LISTEN="+a[1], "CHAT_PAGE="+a[3], "CHAT_SOCKET=ws://"+a[0]+"/socket")
	p.Launch(t) // compiles the Go example first
	process.Eventually(t, 5*time.Minute, "Skein and the backend are up", func() bool {
		p.Alive(t)
		conn, err := wsclient.Open(t.Context(), a[0])
		if err == nil {
			_ = conn.Close()
		}
		return err == nil && strings.Contains(p.Output.String(), "serving the chat")
	})
	process.Eventually(t, time.Minute, "the router has connected to the backend", func() bool {
		_, r := enter(t, a[0], "room:lobby", map[string]string{})
		return r.Response.Reason != "unavailable"
	})
	return &chat{p, a[0], a[3]}
}

func TestGoChat(t *testing.T) {
	t.Parallel()
	c := start(t, "go-chat", "./run")
	c.use(t)
	c.interrupt(t)
}

func TestNodeChat(t *testing.T) {
	t.Parallel()
	c := start(t, "node-chat", "npm", "start")
	c.use(t)
	c.browse(t)
	c.interrupt(t)
}

// use checks the rules that both chats have.
func (c *chat) use(t *testing.T) {
	t.Helper()
	ada, joined := enter(t, c.listen, "room:lobby", map[string]string{"name": "ada"})
	token := joined.Response.Token
	if joined.Status != "ok" || token == "" {
		t.Fatalf("ada's join: %+v", joined)
	}
	ada.expect("history", func(payload json.RawMessage) bool { return len(history(t, payload)) == 0 })
	bob, joined := enter(t, c.listen, "room:lobby", map[string]string{"name": "bob"})
	if joined.Status != "ok" {
		t.Fatalf("bob's join: %+v", joined)
	}
	t.Run("names", func(t *testing.T) { c.names(t, token) })
	t.Run("people", func(t *testing.T) {
		ada.sees("bob")
		bob.sees("ada")
	})
	t.Run("messages", func(t *testing.T) { c.talk(t, ada, bob) })
	t.Run("private rooms", func(t *testing.T) { c.invitations(t, token) })
}

// names checks that a name needs the token of its first join.
func (c *chat) names(t *testing.T, token string) {
	t.Helper()
	for what, params := range map[string]map[string]string{
		"name in use":           {"name": "ada"},
		"token of another name": {"name": "eve", "token": token},
		"invalid token":         {"name": "ada", "token": "00"},
		"missing name":          {},
	} {
		if _, r := enter(t, c.listen, "room:lobby", params); r.Status != "error" || r.Response.Reason == "" || r.Response.Reason == "join crashed" {
			t.Errorf("%s: %+v", what, r)
		}
	}
	if _, r := enter(t, c.listen, "room:other", map[string]string{"name": "ada", "token": token}); r.Status != "ok" {
		t.Errorf("join with the right token: %+v", r)
	}
	if _, r := enter(t, c.listen, "other:topic", map[string]string{"name": "ada", "token": token}); r.Status != "error" {
		t.Errorf("join of an unknown topic: %+v", r)
	}
}

// talk sends valid and rejected messages.
func (c *chat) talk(t *testing.T, ada, bob *member) {
	t.Helper()
	for _, text := range []string{"hello", "Spam for all", "good bye"} {
		want := "ok"
		if strings.HasPrefix(text, "Spam") {
			want = "error"
		}
		if r := bob.push("say", map[string]string{"text": text}); r.Status != want {
			t.Errorf("%q: %+v", text, r)
		}
	}
	if r := bob.push("shout", map[string]string{"text": "hello"}); r.Status != "error" {
		t.Errorf("an unknown event: %+v", r)
	}
	for _, member := range []*member{ada, bob} {
		for _, want := range []string{"hello", "good bye"} { // without the rejected message
			member.expect("said", func(payload json.RawMessage) bool {
				if got := textOf(t, payload); got != "bob: "+want {
					t.Errorf("received %q, want %q", got, want)
				}
				return true
			})
		}
	}
	carol, r := enter(t, c.listen, "room:lobby", map[string]string{"name": "carol"})
	if r.Status != "ok" {
		t.Fatalf("carol's join: %+v", r)
	}
	carol.expect("history", func(payload json.RawMessage) bool {
		if got := strings.Join(history(t, payload), ", "); got != "bob: hello, bob: good bye" {
			t.Errorf("history: %s", got)
		}
		return true
	})
}

func (c *chat) invitations(t *testing.T, token string) {
	t.Helper()
	const topic = "room:private:ada"
	ada, r := enter(t, c.listen, topic, map[string]string{"name": "ada", "token": token})
	if r.Status != "ok" {
		t.Fatalf("join of a new private room: %+v", r)
	}
	if _, r := enter(t, c.listen, topic, map[string]string{"name": "dan"}); r.Status != "error" {
		t.Errorf("join without an invitation: %+v", r)
	}
	if r := ada.push("invite", map[string]string{"name": "dan"}); r.Status != "ok" {
		t.Errorf("invitation: %+v", r)
	}
	if _, r := enter(t, c.listen, topic, map[string]string{"name": "dan"}); r.Status != "ok" {
		t.Errorf("join with an invitation: %+v", r)
	}
}

// browse uses the page of the chat in a browser, as two users.
func (c *chat) browse(t *testing.T) {
	t.Helper()
	folder := filepath.Join(process.Root(), "tests", "phoenixjs")
	out, err := exec.CommandContext(t.Context(), "node", filepath.Join(folder, "manual/node-chat.mjs"), "http://"+c.page).CombinedOutput()
	if err != nil {
		t.Errorf("%v: run npm ci in tests/phoenixjs if a package is missing\n%s", err, out)
	}
}

// interrupt stops the example with ctrl-C, and checks that Skein has stopped, too.
func (c *chat) interrupt(t *testing.T) {
	t.Helper()
	c.Signal(t, syscall.SIGINT)
	if conn, err := wsclient.Open(t.Context(), c.listen); err == nil {
		_ = conn.Close()
		t.Error("Skein still runs after ctrl-C")
	}
}

func textOf(t *testing.T, payload []byte) string {
	t.Helper()
	var m struct{ From, Text string }
	if err := json.Unmarshal(payload, &m); err != nil {
		t.Fatal(err)
	}
	return m.From + ": " + m.Text
}

func history(t *testing.T, payload []byte) []string {
	t.Helper()
	var h struct{ Messages []json.RawMessage }
	if err := json.Unmarshal(payload, &h); err != nil {
		t.Fatal(err)
	}
	var list []string
	for _, m := range h.Messages {
		list = append(list, textOf(t, m))
	}
	return list
}
