// Package conf fills a struct from flags, environment variables and a YAML file, and
// generates the documentation of the options.
//
// A field is an option if it has a conf tag with its name in kebab case:
//
//	OutboxBytes conf.Size `conf:"outbox-bytes" usage:"maximum size of the queue of one socket"`
//
// This option is the flag --outbox-bytes, the variable SKEIN_OUTBOX_BYTES and the YAML
// key outbox_bytes or outbox-bytes. The value of the field before [Load] is the default. Flags take
// precedence over environment variables, and these take precedence over the file. The
// fields of an embedded struct have no prefix. The fields of a struct field with a tag
// have the name of this field as a prefix: "limits" and "frame" make --limits-frame and
// limits_frame. The value of a field with the tag secret:"true" is never printed, and
// neither is the password in a URL of any option. With secret:"file", the value is printed
// only if it looks like the name of a file. With secret:"hash", it is printed, but [Public] hides it like the others.
// The tag explicit:"FIELD" names a boolean field that
// becomes true if any source sets the option, even to its default. With omit:"empty", [YAML] leaves out an
// empty value, which another program that reads the file would reject. short:"o" adds the flag -o.
//
// The default of an option with stated:"true" opens access. So a program can demand that a source states
// it, with [Loaded.Omits], and [YAML] does not write the default down.
//
// With reload:"true", an option or all options of a struct can change while the program runs;
// see [Pin]. A table with reload:"rows" keeps its elements, and the tags of their fields decide.
//
// Fields can be strings, booleans, whole numbers, float64, [time.Duration], [Size] or
// []string, or implement [encoding.TextUnmarshaler]. The items of a list are separated by commas,
// or stand in a list of JSON or YAML. A type based on []string can change the separator with a
// method Split(text string) []string.
//
// A field can also be a table: a slice of structs with such fields. In the file, it is a
// list of mappings, where struct fields are nested mappings: limits: {frame: 3}. The flag
// and the variable contain the same list as YAML or JSON text.
// Each element starts as a zero value. If its pointer has a method SetDefaults(), this
// method is called after decoding to set missing values. A text with the tag each:"true"
// also takes a list; the table then has one element for each item. A field with
// needs:"KEY" can only be given together with this key, and default:"TEXT" documents what
// its zero value means. With implied:"TEXT", [Rules] leaves out the field if it has this value.
//
// A struct field with the tag except:"id tls-*" includes the configuration of another
// program without these options. Fields with the same name are one option.
package conf

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// Config is a pointer to a struct that this package fills. Validate returns all errors,
// joined by [errors.Join].
type Config interface {
	Validate() error
}

// Source contains the inputs of a configuration.
type Source struct {
	Name   string              // of the program in messages, such as "skein-edge"
	About  string              // one sentence for --help
	Args   []string            // command line without the program's name
	Getenv func(string) string // [os.Getenv]; an empty value counts as not set
	Stderr io.Writer           // receives the output of --help and --version

	Environ []string // [os.Environ], to warn of misspelled variables; nil for no warnings
	Alone   bool     // no other service reads these sources, so that their options cause warnings, and --help is short

	Draft bool // the configuration is the beginning of a new file, so it can still omit what a program needs stated
}

// ErrHelp means that the command line requested help or the version, which has been
// printed. The program should exit with code 0.
var ErrHelp = errors.New("conf: help requested")

// Error contains all problems of a configuration, in the order of its sources.
type Error struct {
	Problems []string
}

// Error returns the problems, one per line.
func (e *Error) Error() string {
	if len(e.Problems) == 1 {
		return "bad configuration: " + e.Problems[0]
	}
	return fmt.Sprintf("bad configuration, %d problems:\n  %s", len(e.Problems), strings.Join(e.Problems, "\n  "))
}

// ExitCode returns the exit code of a program that ends with err: 0 for nil and
// [ErrHelp], 2 for an [*Error], and 1 for all other errors.
func ExitCode(err error) int {
	switch _, invalid := errors.AsType[*Error](err); {
	case err == nil || errors.Is(err, ErrHelp):
		return 0
	case invalid:
		return 2
	}
	return 1
}

// Load fills cfg and validates it. It returns [ErrHelp], an [*Error] with the problems of
// all sources, or nil.
func Load(cfg Config, src Source) error {
	_, err := Read(cfg, src)
	return err
}

// Read is [Load], and also returns the file that it has read.
func Read(cfg Config, src Source) (File, error) {
	opts := options(cfg)
	fs := flags(opts)
	problems := parse(fs, src.Args)

	help, _ := fs.GetBool(helpFlag)
	all, _ := fs.GetBool(helpAllFlag)
	if help || all {
		usage(src, fs, all)
		return File{}, ErrHelp
	}

	if show, _ := fs.GetBool(versionFlag); show {
		printVersion(src)
		return File{}, ErrHelp
	}

	return resolve(cfg, opts, fs, src, problems)
}

// Flags returns flags that write to cfg. It is for programs that parse their command line
// themselves and call [Resolve] afterwards.
func Flags(cfg Config) *pflag.FlagSet {
	fs := flags(options(cfg))
	bare := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.VisitAll(func(f *pflag.Flag) {
		if f.Name != helpFlag && f.Name != helpAllFlag && f.Name != versionFlag {
			bare.AddFlag(f)
		}
	})
	return bare
}

// Resolve sets the options that no flag of fs has set from the file and the environment,
// and validates cfg. It ignores src.Args.
func Resolve(cfg Config, fs *pflag.FlagSet, src Source) error {
	_, err := resolve(cfg, options(cfg), fs, src, nil)
	return err
}

// resolve sets the options that no flag has set, first from the file and then from the
// environment. It also checks overridden values, because they would cause an error later,
// when the overriding value is removed.
func resolve(cfg Config, opts []*option, fs *pflag.FlagSet, src Source, problems []string) (File, error) {
	flagged := func(o *option) bool { return fs.Changed(o.name) }

	flagsAreKnown := len(problems) == 0

	path, err := fs.GetString(configFlag)
	if err != nil || path == "" {
		path = src.Getenv(envName(configFlag))
	}

	file := &fileReader{}
	if path != "" {
		file = readFile(path, opts, src.Getenv)
	}
	values := file.given
	problems = append(problems, file.problems...)

	for _, o := range opts {
		variable, text := src.lookup(o.name)
		if text == "" {
			continue
		}
		if value, err := o.parse(text); err != nil {
			problems = append(problems, fmt.Sprintf("%s: %v", variable, err))
		} else {
			values = append(values, given{o, value})
		}
	}

	// The environment comes last in values, so it overrides the file.
	set := map[*option]bool{}
	for _, g := range values {
		set[g.option] = true
		if !flagged(g.option) {
			g.option.store(g.value)
		}
	}

	if o := named(opts, listenFlag); o != nil && !set[o] && !flagged(o) {
		problems = append(problems, platformPort(o, src.Getenv("PORT"))...)
	}
	problems = append(problems, impossibleSecrets(opts)...)

	ignored := src.ignored(opts, file.skipped)
	warnings := slices.Concat(src.unknownVariables(opts), src.strayCharacters(opts), src.ignoredOptions(ignored))
	isEmpty := path != "" && len(file.given)+len(file.skipped)+len(file.problems) == 0
	empty := Warning{Option: configFlag, Text: path + " has no options", Fix: "Check that the file is complete.", Minor: true}
	if isEmpty {
		warnings = append(warnings, empty)
	}
	if l, ok := cfg.(warned); ok {
		found := l.loaded()
		found.warnings, found.ignored = warnings, ignored
		found.given = givenNames(opts, set, flagged)
		if flagsAreKnown && !file.unreadable && !src.Draft {
			found.omitted = omitted(opts, src, file, flagged)
		}
	}

	problems = append(problems, lines(cfg.Validate(), opts)...)
	if isEmpty && len(problems) > 0 { // The other problems are usually the options that the file should have.
		problems = slices.Insert(problems, 0, empty.String())
	}
	return File{path, file.content}, newError(problems, warnings, opts)
}

// givenNames returns the names of the options that any source has set.
func givenNames(opts []*option, set map[*option]bool, flagged func(*option) bool) (names []string) {
	for _, o := range opts {
		if set[o] || flagged(o) {
			names = append(names, o.name)
		}
	}
	return names
}

// newError returns an [*Error] without secrets and repetitions, or nil if there are no
// problems. It includes misspelled variables, because they may be the cause.
func newError(problems []string, warnings []Warning, opts []*option) error {
	if len(problems) == 0 {
		return nil
	}

	bad := &Error{}
	for _, problem := range problems {
		problem = conceal(problem, opts)
		if !slices.Contains(bad.Problems, problem) {
			bad.Problems = append(bad.Problems, problem)
		}
	}

	for _, w := range warnings {
		if !w.Minor {
			bad.Problems = append(bad.Problems, w.String())
		}
	}
	return bad
}

// platformPort sets the listen address from $PORT. Hosting platforms choose the port with
// this variable, and connect to it from outside of the host.
func platformPort(o *option, port string) []string {
	if port == "" {
		return nil
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return []string{fmt.Sprintf("PORT: %q is not a port number", port)}
	}

	fresh, err := o.parse(":" + port)
	if err != nil {
		return []string{fmt.Sprintf("PORT: %v", err)}
	}
	o.store(fresh)
	return nil
}

// lines splits the text of an error from [errors.Join] into lines. It removes the secrets of opts
// first, because they can contain line breaks too.
func lines(err error, opts []*option) []string {
	if err == nil {
		return nil
	}
	return strings.Split(concealValues(err.Error(), opts), "\n")
}
