package conf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/skein-mesh/skein/internal/keyfile"
	"github.com/skein-mesh/skein/pkg/version"
)

func flags(opts []*option) *pflag.FlagSet {
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.SortFlags = false
	for _, o := range opts {
		f := fs.VarPF(o, o.name, "", o.usage)
		f.Shorthand = o.tag.Get("short") // only for the help; sift replaces it
		f.DefValue = o.shown()
		if o.Type() == "bool" {
			f.NoOptDefVal = "true"
		}
	}

	fs.String(configFlag, "", "YAML file with the same options; their names are in snake case, such as log_level")
	fs.BoolP(helpFlag, "h", false, "print this help")
	fs.Bool(helpAllFlag, false, "print this help with all options")
	fs.Bool(versionFlag, false, "print the version")
	return fs
}

// parse sets fs from args like [pflag.FlagSet.Parse], but continues after an error.
func parse(fs *pflag.FlagSet, args []string) []string {
	known, problems := sift(fs, args)
	err := fs.ParseAll(known, func(f *pflag.Flag, value string) error {
		if err := fs.Set(f.Name, value); err != nil {
			problems = append(problems, fmt.Sprintf("--%s: %s", f.Name, cause(err)))
		}
		return nil
	})
	if err != nil {
		problems = append(problems, err.Error())
	}
	return problems
}

// cause returns the error that pflag has wrapped, because pflag repeats the flag and the
// value.
func cause(err error) string {
	if u, ok := err.(interface{ Unwrap() error }); ok && u.Unwrap() != nil {
		return u.Unwrap().Error()
	}
	return err.Error()
}

// sift returns the known flags with their values, and a problem for each unknown
// argument.
func sift(fs *pflag.FlagSet, args []string) (known, problems []string) {
	secret := false // the previous flag takes a secret, so a stray argument may be a part of that secret
	for i := 0; i < len(args); i++ {
		arg := spelledOut(fs, args[i])
		name, isFlag := strings.CutPrefix(arg, "--")
		if !isFlag || name == "" {
			flag, _, _ := strings.Cut(arg, "=")
			if strings.HasPrefix(arg, "-") {
				arg = flag
				secret = takesSecret(fs.Lookup(flag[1:]))
			} else if secret {
				arg = hidden
			}
			problems = append(problems, fmt.Sprintf("unexpected argument %q", keyfile.Misplaced(arg)))
			continue
		}

		name, _, hasValue := strings.Cut(name, "=")
		f := fs.Lookup(name)
		secret = takesSecret(f)
		mayTakeValue := f == nil || f.NoOptDefVal == ""
		wantsValue := !hasValue && mayTakeValue
		switch {
		case f != nil:
			known = append(known, arg)
		case removal(name) != "":
			problems = append(problems, flagName(name)+" "+removal(name))
		default:
			problems = append(problems, fmt.Sprintf("unknown flag --%s%s", name, explainFlag(fs, name)))
		}

		if !wantsValue || i+1 == len(args) {
			continue
		}
		if f == nil && strings.HasPrefix(args[i+1], "-") { // the unknown flag may be a boolean one
			continue
		}

		i++
		if f != nil {
			known = append(known, args[i])
		}
	}
	return known, problems
}

func flagName(option string) string { return "--" + option }

// explainFlag names the programs that have an unknown flag, or else a similar flag.
func explainFlag(fs *pflag.FlagSet, name string) string {
	similar := suggest("--", name, flagNames(fs))
	var programs []string
	for _, reader := range readersOf(name) {
		programs = append(programs, strings.Replace("skein-"+reader, "-outbox", " outbox", 1))
	}

	if len(programs) == 0 || strings.Contains(name, "_") {
		return similar
	}
	return similar + "; it is an option of " + strings.Join(programs, " and ")
}

// spelledOut replaces a short flag, such as -o or -o=json, by the long one.
func spelledOut(fs *pflag.FlagSet, arg string) string {
	for _, f := range visible(fs) {
		value, found := strings.CutPrefix(arg, "-"+f.Shorthand)
		endsThere := value == "" || value[0] == '='
		if found && f.Shorthand != "" && endsThere {
			return "--" + f.Name + value
		}
	}
	return arg
}

func takesSecret(f *pflag.Flag) bool {
	if f == nil {
		return false
	}
	o, ok := f.Value.(*option)
	return ok && o.secret
}

func flagNames(fs *pflag.FlagSet) []string {
	var names []string
	for _, f := range visible(fs) {
		names = append(names, f.Name)
	}
	return names
}

// visible returns the flags that are not hidden.
func visible(fs *pflag.FlagSet) []*pflag.Flag {
	var all []*pflag.Flag
	fs.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			all = append(all, f)
		}
	})
	return all
}

// FlagUsages returns the description of flags for --help, in lines of 120 characters.
func FlagUsages(fs *pflag.FlagSet) string {
	const noise = "[=true|false]" // behind every boolean flag
	return strings.ReplaceAll(fs.FlagUsagesWrapped(120), noise, strings.Repeat(" ", len(noise)))
}

// usage prints the help. It has only the common options unless all is true.
func usage(src Source, fs *pflag.FlagSet, all bool) {
	var b strings.Builder
	if src.About != "" {
		fmt.Fprintf(&b, "%s\n\n", src.About)
	}
	fmt.Fprintf(&b, "Usage:\n  %s [flags]\n\n", src.Name)

	shown := slices.DeleteFunc(visible(fs), func(f *pflag.Flag) bool { return !all && !inHelp(f.Name, src.Alone) })
	for _, s := range sections(shown, func(f *pflag.Flag) string { return f.Name }) {
		below := pflag.NewFlagSet("", pflag.ContinueOnError)
		below.SortFlags = false
		for _, f := range s.options {
			below.AddFlag(f)
		}
		fmt.Fprintf(&b, "%s:\n%s\n", s.title, FlagUsages(below))
	}

	omitted := len(visible(fs)) - len(shown)
	if omitted > 0 {
		fmt.Fprintf(&b, "--%s lists %d more options, such as those for tuning.\n", helpAllFlag, omitted)
	}

	fmt.Fprintf(&b, "Each flag is also an environment variable (--log-level is SKEIN_LOG_LEVEL) and a key of the YAML file (log_level).\n"+
		"Flags take precedence over the environment, and the environment over the file.\n")
	_, _ = src.Stderr.Write([]byte(b.String()))
}

func printVersion(src Source) {
	_, _ = fmt.Fprintf(src.Stderr, "%s %s\n", src.Name, version.Version)
}

// suggest returns ` (did you mean "x"?)` with the most similar name, or an empty string
// if no name is similar.
func suggest(prefix, name string, names []string) string {
	// A name is similar if it needs at most one edit for every three letters. One edit is always allowed.
	best, minDistance := "", 1+max(1, len(name)/3)
	for _, candidate := range names {
		if d := distance(name, candidate); d < minDistance {
			best, minDistance = candidate, d
		}
	}

	if best == "" {
		return ""
	}
	return fmt.Sprintf(" (did you mean %s%s?)", prefix, best)
}

// distance is the number of single-letter edits between two names
// (Levenshtein's).
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}

	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			next := min(diagonal+cost, row[j]+1, row[j+1]+1)
			diagonal, row[j+1] = row[j+1], next
		}
	}
	return row[len(b)]
}
