package edge

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/conf"
)

// openDemo is an environment that leaves an edge open, unless flags override it.
func openDemo(name string) string {
	return map[string]string{"SKEIN_DEMO": "true", "SKEIN_CONNECT": "open"}[name]
}

func TestNoOptionIsIgnoredSilently(t *testing.T) {
	for args, want := range map[string]string{
		"--supabase":              "",
		"--connect-handler=app:1": "connect-handler: has no effect. Set connect to handler",

		"--connect-handler=app:1|--connect=handler":      "",
		"--connect-handler=app:1|--check-origin=Handler": "",
		"--token-audience=chat":                          "token-audience: has no effect",
		"--supabase-keys=sb_1":                           "supabase-keys: has no effect",
		"--supabase|--supabase-keys=sb_1":                `mount "/socket": clients need none of supabase-keys`,
		"--supabase|--supabase-keys=sb_1|--token-secrets=a.key|--mounts=[{path: /socket, connect: token}]|--namespaces=[{topics: 'realtime:*', join: open, push: relay}]": "",
		"--proxy-protocol-from=10.0.0.0/8":                            "proxy-protocol-from: has no effect",
		"--engine=portable|--loops=2":                                 "loops: has no effect",
		"--max-frame-size=4MiB":                                       "Raise both",
		"--mounts=[{path: '/ws/:id'}, {path: /ws/admin}]":             `mount "/ws/admin": an earlier mount`,
		"--mounts=[{path: /ws/admin}, {path: '/ws/:id'}]":             "",
		"--mounts=[{path: '/ws/:id'}, {path: '/:tenant/ws'}]":         "mounts: long-poll cannot serve",
		"--token-secrets=a.key|--mounts=[{path: /a, connect: token}]": "through /socket",

		"--token-secrets=a.key|--connect=open":                            "",
		"--token-secrets=a.key|--connect-handler=app:1|--connect=handler": "",
		"--token-jwks=https://auth.test|--token-audience=*|--supabase":    "",
	} {
		cfg := Default()
		err := conf.Load(&cfg, conf.Source{Name: "test", Stderr: io.Discard, Getenv: openDemo, Args: strings.Split(args, "|")})
		if got := fmt.Sprint(err, conf.Warnings(&cfg)); !strings.Contains(got, want) || want == "" && got != "<nil> []" {
			t.Errorf("%s: %s", args, got)
		}
	}
}

func TestAnUnusedOptionIsMinorUnlessItSeemsToProtect(t *testing.T) {
	for option, minor := range map[string]bool{
		"connect-handler=app:1": false, "token-issuer=me": false, "token-audience=chat": false,
		"token-require-exp": false, "supabase-keys=sb_1": false, "proxy-protocol-from=10.0.0.0/8": false,

		"connect-timeout=1s": true, "explain-rejections": true, "token-user-claim=id": true, "token-leeway=1s": true,
		"token-volatile-claims=fva": true, "longpoll-window=7s": true, "longpoll-binary": true, "loops=2": true,
	} {
		cfg, args := Default(), []string{"--websocket-only", "--engine=portable", "--" + option}
		err := conf.Load(&cfg, conf.Source{Stderr: io.Discard, Getenv: openDemo, Args: args})
		if got := cfg.Warnings(); err != nil || len(got) != 1 || got[0].Minor != minor {
			t.Errorf("%s: got %#v and %v, want one warning that is minor: %t", option, got, err, minor)
		}
	}
}
