package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/cmd/skein/internal/command"
)

// alias is an earlier form of a command. Help and completion omit it.
type alias struct {
	command string // its words; a final "*" requires a further argument
	flag    string // that the command line must have; "" for none

	now    string // replaces the flag if there is one, or else the command; see [dropFlag]
	each   string // format of the further arguments; "" keeps them
	advice string // if the form does not work any more
}

// dropFlag replaces a flag that the command no longer needs with nothing.
const dropFlag = ""

var aliases = []alias{ //nolint:gochecknoglobals // a constant table
	{command: "conn", now: "conns"},
	{command: "conns", flag: "--all", now: dropFlag},
	{command: "doctor", flag: "--patience", now: "--for"},
	{command: "keys generate", now: "keys gossip"},
	{command: "people count", now: "presence --count"},
	{command: "people list", now: "presence"},
	{command: "people online", now: "presence", each: "--user=%s"},
	{command: "people watch", now: "presence --watch"},
	{command: "people", now: "presence"},
	{command: "rebalance explain", now: "rebalance status"},
	{command: "tail", flag: "--prefix", now: dropFlag, each: "%s*"},
	{command: "token key", now: "keys token"},
	{command: "trace publish *", flag: "--dry-run", now: dropFlag},
	{command: "trace publish *", now: "topic"},
	{command: "trace sample *", now: "trace"},
	{command: "trace unsample *", now: "trace --reset"},
	{command: "bench people", now: "bench presence"},

	{command: "bench connect", advice: "use skein bench join"},
	{command: "bench telemetry", advice: "run skein bench fanout against a fleet with and without --otlp-endpoint"},
	{command: "bench", flag: "--coalesce", advice: "omit it"},
	{command: "bench", flag: "--connect-rate", advice: "limit the handshakes with --concurrency"},
	{command: "bench", flag: "--publish-edge", advice: "publishers use the edges of --edge"},
	{command: "rebalance simulate", flag: "--plot", advice: "use -o json for the results"},
}

// resolveAliases returns a command line in its current form.
func resolveAliases(root *cobra.Command, args []string) ([]string, error) {
	args = slices.Clone(args)
	for _, a := range aliases {
		words, flags := scan(root, args)
		flags = slices.DeleteFunc(flags, func(i int) bool { return !a.hasFlag(args[i]) })
		lacksFlag := a.flag != "" && len(flags) == 0
		if !a.begins(args, words) || lacksFlag {
			continue
		}

		if a.advice != "" {
			return nil, command.Usage(root, fmt.Errorf("%s was removed; %s", strings.TrimSpace(a.command+" "+a.flag), a.advice))
		}
		args = a.rewrite(args, words, flags)
	}
	return args, nil
}

func (a alias) hasFlag(arg string) bool {
	takesValue := a.now != "" || a.advice != ""
	withValue := takesValue && strings.HasPrefix(arg, a.flag+"=")
	return arg == a.flag || withValue
}

// begins reports whether the first words are those of the command.
func (a alias) begins(args []string, words []int) bool {
	for i, word := range strings.Fields(a.command) {
		if i == len(words) {
			return false
		}
		if word != "*" && word != args[words[i]] {
			return false
		}
	}
	return true
}

func (a alias) rewrite(args []string, words, flags []int) []string {
	length := len(strings.Fields(strings.TrimSuffix(a.command, "*")))
	if a.each != "" {
		for _, i := range words[length:] {
			args[i] = fmt.Sprintf(a.each, args[i])
		}
	}

	if a.flag != "" {
		flag := flags[0]
		return slices.Replace(args, flag, flag+1, strings.Fields(a.now+strings.TrimPrefix(args[flag], a.flag))...)
	}

	for _, i := range slices.Backward(words[:length]) {
		args = slices.Delete(args, i, i+1)
	}
	return append(strings.Fields(a.now), args...)
}

// scan returns the positions of the flags, and of the arguments that are neither flags nor
// the values of known flags.
func scan(cmd *cobra.Command, args []string) (words, flags []int) {
	onlyWords := false
	for i := 0; i < len(args); i++ {
		switch arg := args[i]; {
		case onlyWords || !strings.HasPrefix(arg, "-"):
			words = append(words, i)
			if sub := slices.IndexFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == arg }); sub >= 0 {
				cmd = cmd.Commands()[sub]
			}
		case arg == "--":
			onlyWords = true
		default:
			flags = append(flags, i)
			f := cmd.Flag(strings.TrimPrefix(arg, "--"))
			takesValue := f != nil && f.NoOptDefVal == ""
			if arg == "-o" || takesValue {
				i++
			}
		}
	}
	return words, flags
}
