package conf

import (
	"reflect"
	"slices"
)

// Warning describes a setting that is valid, but risky or without effect.
type Warning struct {
	Option string // such as "connect-handler" or `namespace "room:*"`
	Text   string // what happens with this setting
	Fix    string // what to change, as a sentence
	Minor  bool   // it is printed, but is no finding of skein doctor
}

// String returns the warning as one line.
func (w Warning) String() string { return w.Option + ": " + w.Text + ". " + w.Fix }

// Warnings returns the warnings of cfg, a pointer to a valid configuration. They come from
// the method Warnings() []Warning of cfg and of each struct of options in it, except the
// elements of tables. An option with a public example key has a warning, too,
// so Warnings reads the files of secrets.
func Warnings(cfg any) []Warning {
	return appendWarnings(guessableSecrets(options(cfg)), reflect.ValueOf(cfg).Elem())
}

func appendWarnings(all []Warning, v reflect.Value) []Warning {
	if part, ok := reflect.TypeAssert[interface{ Warnings() []Warning }](v.Addr()); ok {
		for _, w := range part.Warnings() {
			w.Option, w.Text, w.Fix = RedactText(w.Option), RedactText(w.Text), RedactText(w.Fix)
			if !slices.Contains(all, w) { // a struct also has the method of an embedded one
				all = append(all, w)
			}
		}
	}

	for f, field := range v.Fields() {
		if f.IsExported() && field.Kind() == reflect.Struct {
			all = appendWarnings(all, field)
		}
	}
	return all
}

// Loaded is embedded in the configuration of a service. It has the options about the sources,
// and receives the warnings about them, such as a misspelled variable.
type Loaded struct {
	WatchConfig bool `conf:"watch-config" reload:"true" usage:"reload the file of --config when it changes, also through symbolic links; without this option, only SIGHUP and skein config reload do that"`

	warnings []Warning
	given    []string
	omitted  []string
	ignored  []Ignored
}

// warned is a configuration that embeds [Loaded].
type warned interface {
	loaded() *Loaded
}

var _ warned = (*Loaded)(nil)

// Warnings returns what [Load] has found.
func (l *Loaded) Warnings() []Warning { return l.warnings }

// Settings returns the YAML keys of the options that any source has set, and the settings of other programs.
func (l *Loaded) Settings() (given []string, ignored []Ignored) {
	for _, name := range l.given {
		given = append(given, snake(name))
	}
	return given, l.ignored
}

func (l *Loaded) loaded() *Loaded { return l }
