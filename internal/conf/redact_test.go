package conf

import "testing"

func TestURLsLoseTheirCredentials(t *testing.T) {
	for text, want := range map[string]string{
		"":                              "",
		"why? ada@example.com":          "why? ada@example.com",
		"dns:///app:50051: Unavailable": "dns:///app:50051: Unavailable",
		"http://app/a@b":                "http://app/a@b",
		`"http://app?t=a\"bc", x`:       `"http://app?t=REDACTED", x`,
		"https://token@app/join":        "https://REDACTED@app/join",
		"http://a:p@ss@[::1]:80":        "http://REDACTED:REDACTED@[::1]:80",
		"http://app?t=a@b&token&u=x==":  "http://app?t=REDACTED&REDACTED&u=REDACTED",
		`http://a/?t=1: "http://b?u=2"`: `http://a/?t=REDACTED: "http://b?u=REDACTED"`,
	} {
		if got := RedactForTraces(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
