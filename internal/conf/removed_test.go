package conf

import (
	"strings"
	"testing"
)

func TestARemovedNameIsAnError(t *testing.T) {
	for in, want := range map[string]string{
		"--strict":                          "--strict was removed",
		"--filter-params=pin":               "--filter-params was removed",
		"strict: true\n":                    `f:1: "strict" was removed, because it had no effect; delete it`,
		"spaces:\n- filter-params: [pin]\n": `filter-params" was removed`,
		"--spaces=[{presence_key: k}]":      `unknown key "spaces[0].presence_key" (did you mean presence.key?)`,
	} {
		if _, err := loadTyped(t, in); ExitCode(err) != 2 || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", in, err, want)
		}
	}
}

func TestVariablesThatHaveNoEffectAreNoError(t *testing.T) {
	for _, in := range []string{"SKEIN_STRICT=true", "SKEIN_FILTER_PARAMS=pin", "SKEIN_TIMEOUT=5s", "SKEIN_UNKNOWN=1"} {
		if _, err := loadTyped(t, in); err != nil {
			t.Errorf("%s: %v", in, err)
		}
	}
}
