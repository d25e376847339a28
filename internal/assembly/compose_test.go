package assembly

import (
	"os"
	"strings"
	"testing"
)

func TestACopyOfComposeReplacesOnlyAMissingValue(t *testing.T) {
	const unset, odd = "(unset)", "a=\"b\" #c $d\ne"
	for _, variable := range []string{"SKEIN_API_KEYS", "OTEL_EXPORTER_OTLP_HEADERS"} {
		copyName := composeCopyPrefix + strings.ToLower(variable)
		shipped, err := os.ReadFile("../../deploy/compose/env/given/" + variable + ".env")
		if err != nil || !strings.Contains(string(shipped), "${"+copyName+":-"+composePlaceholder+"}") {
			t.Fatalf("got %q and %v, want a file with %s and %s", shipped, err, copyName, composePlaceholder)
		}

		for _, c := range []struct{ value, given, want string }{
			{composePlaceholder, odd, odd},
			{unset, odd, odd},
			{unset, "", unset},
			{"own", odd, "own"},
			{"", odd, ""},
		} {
			t.Setenv(copyName, c.given)
			t.Setenv(variable, c.value)
			if c.value == unset && os.Unsetenv(variable) != nil {
				t.Fatal("cannot unset ", variable)
			}

			if err := AdoptComposeOptions(); err != nil {
				t.Fatal(err)
			}

			got, exists := os.LookupEnv(variable)
			if !exists {
				got = unset
			}
			if got != c.want {
				t.Errorf("%s=%q with the copy %q: got %q, want %q", variable, c.value, c.given, got, c.want)
			}
			if _, left := os.LookupEnv(copyName); left {
				t.Errorf("%s is still set, and would reach the commands that a server starts", copyName)
			}
		}
	}
}
