package edge

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/conf"
)

func TestForgottenRules(t *testing.T) {
	const (
		tokens  = "--connect=token --token-keys=secret.key"
		cookies = "--connect=handler --connect-handler=app:1"
		bans    = cookies + " --token-keys=secret.key"

		forges = "note: members can broadcast any event without"
		reads  = "every user can read these topics"
	)
	for _, c := range []struct{ flags, rules, want string }{
		{tokens, "join: handler", forges},
		{"", "join: handler", forges},
		{tokens, "join: handler, sender: from", forges},
		{tokens, "join: handler, client_events: [bid]", "note: members can broadcast any event of client_events"},
		{tokens, "join: handler, client_events: []", ""},
		{tokens, "join: handler, push: relay", ""},
		{tokens, "join: handler, push: relay_others", ""},
		{tokens, "join: handler, push: deny", ""},
		{tokens, "join: handler, push: handler", ""},
		{tokens, "push: handler", "fault: " + reads},
		{tokens, "push: handler, join: open", "fault: " + reads},
		{tokens, "push: handler, join: token", ""},
		{bans, "push: handler", "note: " + reads},
		{bans, "push: handler, join: open", ""},
		{cookies, "push: handler", ""},
		{"", "push: handler", ""},
	} {
		cfg := Default()
		args := append(strings.Fields(c.flags), "--namespaces=[{topics: lot, handler: 'app:1', "+c.rules+"}]")
		source := conf.Source{Args: args, Getenv: func(string) string { return "" }, Stderr: io.Discard}
		if err := conf.Load(&cfg, source); err != nil {
			t.Fatal(err)
		}

		var got []string
		for _, w := range conf.Warnings(&cfg) {
			kind := map[bool]string{true: "note: ", false: "fault: "}[w.Omitted]
			if w.Option == `namespace "lot"` {
				got = append(got, kind+w.Text)
			}
		}

		want := slices.DeleteFunc([]string{c.want}, func(text string) bool { return text == "" })
		if !slices.EqualFunc(got, want, strings.HasPrefix) {
			t.Errorf("%s with %s: got %q, want %q", c.flags, c.rules, got, want)
		}
	}
}
