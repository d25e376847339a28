package main

import (
	"net/http/httptest"
	"os"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/skein-mesh/skein/client/skeintest"
)

func start(t *testing.T) (*app, *skeintest.Server) {
	const database = "postgres:///chat_test"
	db := must(pgxpool.New(t.Context(), database))
	t.Cleanup(db.Close)
	must(db.Exec(t.Context(), `TRUNCATE members, messages, waves, bans RESTART IDENTITY;
		INSERT INTO members VALUES ('lobby', 'ada'), ('lobby', 'bob'); DELETE FROM skein.skein_outbox`))

	skein := skeintest.Start(t, "--config", "skein.yaml", "--database", database+"?schema=skein")
	a := &app{db: db, skein: skein.Client, tokenKey: must(os.ReadFile("token.key"))}
	skein.Serve(a.handlers())
	return a, skein
}

func (a *app) as(user string) skeintest.Login { return skeintest.Login{Token: must(a.sign(user))} }

func TestChat(t *testing.T) {
	a, skein := start(t)
	ada := skein.Join(t, a.as("ada"), "room:lobby", nil)
	bob := skein.Join(t, a.as("bob"), "room:lobby", nil)

	first := ada.Send(t, "say", draft{Text: "Hello"})
	bob.Expect(t, "message", `{"author": "ada", "text": "Hello"}`)
	if again := ada.Resend(t); string(again) != string(first) {
		t.Errorf("a retry has stored %s beside %s", again, first)
	}

	request := httptest.NewRequest("DELETE", "/rooms/lobby/members/bob", nil)
	request.Header.Set("Cookie", "user=ada")
	a.routes().ServeHTTP(httptest.NewRecorder(), request)
	ada.Expect(t, "changed", nil)
	bob.ExpectEnd(t)

	_, err := skein.TryJoin(t, a.as("bob"), "room:lobby", nil)
	if err == nil || err.Error() != "not your room" {
		t.Errorf("got %v, want a rejection", err)
	}
}
