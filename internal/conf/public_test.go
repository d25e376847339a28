package conf

import (
	"maps"
	"testing"
	"time"
)

type publicRow struct {
	Name string `conf:"name"`
	Join string `conf:"join" implied:"open"`
	Hash string `conf:"hash" secret:"hash"`
	URL  string `conf:"url"`
}

type publicOptions struct {
	Wait    time.Duration `conf:"wait"`
	Origins []string      `conf:"origins" reload:"true"`
	Key     string        `conf:"key" secret:"true"`
	NoKeys  []string      `conf:"no-keys" secret:"true"`
	File    string        `conf:"file" secret:"file"`
	Rows    []publicRow   `conf:"rows"`
	NoRows  []publicRow   `conf:"no-rows"`
}

func (*publicOptions) Validate() error { return nil }

func TestValuesLeaveOutSecrets(t *testing.T) {
	got := Public(&publicOptions{
		Wait: time.Minute, Origins: []string{"a", "b\xff"}, Key: "hunter2", File: "hunter2.key",
		Rows: []publicRow{{Name: "a", Join: "open", Hash: "hunter2", URL: "http://ada:hunter2@app"}, {Name: "b"}},
	})
	want := map[string]string{
		"wait": "1m0s", "origins": "a,b\uFFFD", "key": hidden, "no_keys": "", "file": hidden,
		"rows": "2", "no_rows": "",
		`rows["a"]`: "set", `rows["a"].join`: "open", `rows["a"].hash`: hidden, `rows["a"].url`: "http://(secret)@app",
		`rows["b"]`: "set",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestValuesOfURLsHaveNoCredentials(t *testing.T) {
	for value, want := range map[string]string{
		"https://app.example/skein":       "https://app.example/(secret)",
		"https://app/hook@hunter2":        "https://(secret)",
		"https://a,https://b/":            "https://a,https://b/",
		"https://a,https://b/hunter2":     "https://a,https://b/(secret)",
		"/run/skein/ca.pem":               "/run/skein/ca.pem",
		"dns:///chat:50051":               "dns:///chat:50051",
		"https://hunter2@app":             "https://(secret)@app",
		"redis://:hun@ter/2@cache/0":      "redis://(secret)",
		"redis://:hun?ter2@cache":         "redis://(secret)",
		"redis://:hun,ter2@a,redis://b":   "redis://(secret)@a,redis://b",
		"ada:hunter2@cache:6379":          "(secret)@cache:6379",
		"ada:hunter2@a,redis://b":         "(secret)@a,redis://b",
		"https://app/keys?t=hunter2":      "https://app/(secret)?(secret)",
		"https://app/keys#hunter2":        "https://app/(secret)#(secret)",
		"https://app?to=a@b&code=hunter2": "https://(secret)",
	} {
		if got := withoutCredentials(value); got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}
