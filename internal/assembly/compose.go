package assembly

import (
	"fmt"
	"os"
	"strings"
)

const (
	// composeCopyPrefix begins the name of a variable's copy, as in given_to_skein_connect.
	composeCopyPrefix = "given_to_"

	// composePlaceholder stands for a value that only the copy has. Earlier releases do not read the copies, and an
	// empty value would make them run without the option, even if it protects the fleet.
	composePlaceholder = "needs-skein-0.12"
)

// AdoptComposeOptions sets the variables that the files of deploy/compose could pass only as a copy, and removes all
// copies, which can be secrets. Call it before anything reads the environment. See decision 0048.
func AdoptComposeOptions() error {
	for _, entry := range os.Environ() {
		name, given, _ := strings.Cut(entry, "=")
		variable, isCopy := strings.CutPrefix(name, composeCopyPrefix)
		isOption := strings.HasPrefix(variable, "skein_") || strings.HasPrefix(variable, "otel_")
		if !isCopy || !isOption {
			continue
		}
		if err := os.Unsetenv(name); err != nil {
			return fmt.Errorf("unset %s: %w", name, err)
		}

		// An empty variable is not missing: with it, a user's file discards the value of .env.
		variable = strings.ToUpper(variable)
		value, exists := os.LookupEnv(variable)
		missing := !exists || value == composePlaceholder
		if !missing || given == "" {
			continue
		}
		if err := os.Setenv(variable, given); err != nil {
			return fmt.Errorf("set %s: %w", variable, err)
		}
	}
	return nil
}
