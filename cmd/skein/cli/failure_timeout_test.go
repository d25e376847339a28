package cli

import (
	"strings"
	"testing"

	"google.golang.org/grpc"
)

func TestBadFailureTimeoutInTheEnvironmentStopsOnlyServers(t *testing.T) {
	const warning = "skein: ignoring SKEIN_FAILURE_TIMEOUT: "
	call := []string{"publish", "t", "e", "{}", "--router", serve(t, func(*grpc.Server) {})}
	usual := skein(t, map[string]string{"SKEIN_FAILURE_TIMEOUT": "15s"}, "", call...)

	for _, value := range []string{"1m", "0s", "15000", "long"} {
		env := map[string]string{"SKEIN_FAILURE_TIMEOUT": value}
		if got := skein(t, env, "", "version"); got.code != 0 || got.stderr != "" {
			t.Errorf("version with %s: got %+v, want a quiet success", value, got)
		}

		got := skein(t, env, "", call...)
		first, rest, _ := strings.Cut(got.stderr, "\n")
		if !strings.HasPrefix(first, warning) || rest != usual.stderr || got.code != usual.code {
			t.Errorf("publish with %s: got %+v, want a warning, and then %+v", value, got, usual)
		}

		got = skein(t, env, "", "serve", "check")
		if got.code != 2 || !strings.Contains(got.stderr, value) || strings.Contains(got.stderr, warning) {
			t.Errorf("serve check with %s: got %+v, want a rejection", value, got)
		}
	}
}
