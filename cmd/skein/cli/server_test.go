package cli

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestHelpOfOneProcessNeedsNoTermOfAFleet(t *testing.T) {
	terms := regexp.MustCompile(`(?i)\b(edge|router|fleet|instance)s?\b|--max-moves-per-second`)
	for _, command := range []string{"dev", "serve"} {
		help := skein(t, nil, "", command, "--help").stdout
		if terms.MatchString(help) {
			t.Errorf("skein %s --help mentions %q", command, terms.FindAllString(help, -1))
		}
		for flag := range strings.FieldsSeq("namespaces connect connect-handler connect-cookies check-origin handler-calls handler-secret help-all") {
			if !strings.Contains(help, "  --"+flag+" ") {
				t.Errorf("skein %s --help lacks --%s", command, flag)
			}
		}
		if !strings.Contains(skein(t, nil, "", command, "--help-all").stdout, "--max-moves-per-second") {
			t.Errorf("skein %s --help-all is incomplete", command)
		}
	}
}

func TestAFaultyFileDoesNotMakeAServerUnhealthy(t *testing.T) {
	ready := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer ready.Close()
	draining := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "draining", http.StatusServiceUnavailable)
	}))
	defer draining.Close()
	addresses := strings.NewReplacer("READY", ready.Listener.Addr().String(), "DRAINING", draining.Listener.Addr().String())
	for _, c := range []struct{ file, flags, want string }{
		{"admin: READY", "", ""},
		{"admin: READY\nnamespaces: [{topic: a}]", "", ""},
		{"namespaces: [", "--admin READY", ""},
		{"admin: DRAINING", "", "not ready: draining"},
		{"admin: DRAINING\ncolour: red", "", `unknown key "colour"`},
		{"admin: READY", "--admn DRAINING", "unknown flag --admn"},
	} {
		file := filepath.Join(t.TempDir(), "skein.yaml")
		if err := os.WriteFile(file, []byte(addresses.Replace(c.file)), 0o600); err != nil {
			t.Fatal(err)
		}
		got := skein(t, map[string]string{"SKEIN_CONFIG": file}, "", strings.Fields("serve healthcheck "+addresses.Replace(c.flags))...)
		if (got.code == 0) != (c.want == "") || !strings.Contains(got.stderr, c.want) {
			t.Errorf("%q %s: got %+v, want %q", c.file, c.flags, got, c.want)
		}
	}
}
