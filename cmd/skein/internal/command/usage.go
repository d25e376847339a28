// Package command has what all commands share: it reads and completes their arguments, flags and environment, and
// connects them to a fleet.
package command

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/internal/keyfile"
)

// UsageError is a mistake on the command line.
type UsageError struct {
	Command string // with its parents
	err     error
}

// Usage returns a [UsageError] of a command.
func Usage(cmd *cobra.Command, err error) error { return UsageError{cmd.CommandPath(), err} }

// quotedFlag matches the errors of package pflag that quote a whole argument.
var quotedFlag = regexp.MustCompile(`(?s)^(unknown shorthand flag: .*? in |bad flag syntax: )([^=]*)`)

// FlagError is [Usage] for a flag that cannot be parsed. It omits the value, which may be a secret.
func FlagError(cmd *cobra.Command, err error) error {
	if parts := quotedFlag.FindStringSubmatch(err.Error()); parts != nil {
		err = errors.New(parts[1] + keyfile.Misplaced(parts[2]))
	}
	return Usage(cmd, err)
}

// Error implements error.
func (e UsageError) Error() string { return e.err.Error() }

// Unwrap allows [errors.Is] and [errors.As].
func (e UsageError) Unwrap() error { return e.err }

// Unknown rejects arguments of the root command as misspelled commands.
func Unknown(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}

	text := fmt.Sprintf("unknown command %q", keyfile.Misplaced(args[0]))
	if similar := cmd.SuggestionsFor(args[0]); len(similar) > 0 {
		text += " (did you mean " + strings.Join(similar, " or ") + "?)"
	}
	return Usage(cmd, errors.New(text))
}

// Exactly requires the named arguments. The last one is optional if its name ends in "?".
func Exactly(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		required := len(names)
		if required > 0 && strings.HasSuffix(names[required-1], "?") {
			required--
		}

		switch {
		case len(args) < required:
			return Usage(cmd, fmt.Errorf("missing argument: %s", names[len(args)]))
		case len(args) > len(names):
			return Usage(cmd, fmt.Errorf("unexpected argument %q", keyfile.Misplaced(args[len(names)])))
		}
		return nil
	}
}
