package admit

import (
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestCredentials(t *testing.T) {
	all, listed := &Supabase{}, &Supabase{Keys: []string{"sb_1", "anon"}}
	for _, c := range []struct {
		connect              Connect
		keys                 *Supabase
		query, header, value string
		user, refusal        string
	}{
		{ConnectToken, nil, "", "Authorization", "Bearer ada", "ada", ""},
		{ConnectToken, nil, "", "Authorization", "bearer  ada", "ada", ""},
		{ConnectToken, nil, "token=ada", "Authorization", "Bearer bad", "ada", ""},
		{ConnectToken, nil, "", "Authorization", "Bearer bad", "", "token invalid"},
		{ConnectToken, nil, "", "Authorization", "Basic ada", "", "token required"},
		{ConnectHandler, nil, "", "Authorization", "Bearer bad", "", ""},
		{ConnectHandler, nil, "", "Authorization", "Bearer old", "", "token expired"},
		{ConnectToken, nil, "apikey=ada", "", "", "", "token required"},
		{ConnectOpen, all, "apikey=any", "", "", "", ""},
		{ConnectToken, all, "", "X-Api-Key", "ada", "ada", ""},
		{ConnectToken, all, "apikey=sb_1", "", "", "", "token invalid"},
		{ConnectToken, listed, "apikey=sb_1", "", "", "", ""},
		{ConnectToken, listed, "apikey=sb_1", "Authorization", "Bearer ada", "ada", ""},
		{ConnectHandler, listed, "", "Apikey", "anon", "", ""},
		{ConnectOpen, listed, "apikey=sb_2", "", "", "", "API key invalid"},
		{ConnectOpen, listed, "token=ada", "", "", "", "API key invalid"},
	} {
		g := gate(t, Config{Connect: c.connect}, &backend{}, slog.New(slog.DiscardHandler))
		g.rules().supabase = c.keys
		r := request("")
		r.Params, _ = url.ParseQuery(c.query)
		r.AllHeaders = http.Header{c.header: {c.value}}
		if client, refusal := g.Admit(t.Context(), r); client.SocketUser() != c.user || refusal.Body != c.refusal || (refusal.Status == 0) != (c.refusal == "") {
			t.Errorf("%+v: user %q, %+v", c, client.SocketUser(), refusal)
		}
	}
}

func TestOnlyStatedOriginsMayUseCookies(t *testing.T) {
	for list, want := range map[string]bool{
		"off": true, "false": true, "OFF": true, "no": true, "own": true, "true": true, "https://app.example,own": true,
		"https://app.example": false, "conn": false, "handler": false,
	} {
		c := Config{Connect: ConnectHandler, ConnectCookies: []string{"session"}, CheckOrigin: strings.Split(list, ",")}
		if got := c.ExposesCookies(); got != want {
			t.Errorf("%s: got %t, want %t", list, got, want)
		}
	}
}
