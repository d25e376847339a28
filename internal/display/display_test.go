package display

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
)

var names = []string{"", "a b", "it's", "$HOME", "=ls", "~", "*", "a\n", "\x1b[2J\r\a", "a\u202eb", "'\\\u009b1", "\U000e0001", "Zoë"}

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"a\x1b[2J\n": "a?[2J?", "\u202e\u2066\u200b\u2028": `\u202e\u2066\u200b\u2028`, "\x9b": "\ufffd", "שלום 👩\u200d💻": "שלום 👩\u200d💻",
	} {
		if got := Text(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestJSONKeepsItsValue(t *testing.T) {
	for _, name := range names {
		text, err := json.Marshal(name)
		if err != nil {
			t.Fatal(err)
		}
		shown, got := JSON(string(text)), ""
		if err := json.Unmarshal([]byte(shown), &got); err != nil || got != name || strings.ContainsFunc(shown, hidden) {
			t.Errorf("%q became %q, %v", name, shown, err)
		}
	}
}

func TestAShellReadsTheSameWords(t *testing.T) {
	line := Command(append([]string{"printf", "%s|"}, names...)...)
	out, err := exec.Command("bash", "-c", line).Output()
	if err != nil || string(out) != strings.Join(names, "|")+"|" || strings.ContainsFunc(line, hidden) {
		t.Errorf("%q printed %q, %v", line, out, err)
	}
	if got := Command("kick", "ada\x00x"); got != "" {
		t.Errorf("got %q, which names another user", got)
	}
}

func TestNamesAreNoFlags(t *testing.T) {
	for name, want := range map[string]string{"a": "trace a --for 1s", "--all": "trace --for 1s -- --all"} {
		if got := Command(Arguments("trace", []string{name}, "--for", "1s")...); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
