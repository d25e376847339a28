package edge

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/internal/conf"
)

func TestAPublicKeyCannotStandForAToken(t *testing.T) {
	const (
		listed   = "--supabase-keys=sb_1|"
		private  = "--namespaces=[{topics: 'realtime:*', join: token, push: deny}, {topics: 'u:{sub}', push: deny}]"
		lobby    = "--namespaces=[{topics: 'realtime:*', join: token, push: deny}, {topics: a, join: open, push: deny}]"
		forGuest = "--mounts=[{path: /realtime/v1, connect: open}]|"
		own      = "--mounts=[{path: /realtime/v1, connect: open}, {path: /app/realtime/v1}]|"
	)
	for args, want := range map[string]string{
		listed + private:          "<nil>",
		private:                   "in supabase-keys",
		listed + lobby:            `could join the namespace "a"`,
		listed + forGuest + lobby: "<nil>",
		listed + own + lobby:      `mount "/app/realtime/v1": connect is token`,
	} {
		cfg := Default()
		all := strings.Split("--supabase|--token-keys=a.key|--connect=token|"+args, "|")
		err := conf.Load(&cfg, conf.Source{Name: "test", Stderr: io.Discard, Getenv: openDemo, Args: all})
		if got := fmt.Sprint(err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q", args, got, want)
		}
	}
}
