package conf

import (
	"cmp"
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Names of options with a special meaning.
const (
	configFlag  = "config"
	helpFlag    = "help"
	helpAllFlag = "help-all"
	versionFlag = "version"
	listenFlag  = "listen"
)

// option is one field of a configuration. It is the [pflag.Value] of its flag.
type option struct {
	name   string // kebab case, with prefixes
	key    string // YAML key in snake case; "." separates the keys of nested mappings
	usage  string
	secret bool
	tag    reflect.StructTag
	field  reflect.Value // addressable
	reload string        // the tag reload of the field, or of a struct around it
	column bool          // belongs to an element of a table
	given  bool          // set by a flag; later values are then appended to a list

	blankFlag bool // each use of its flag had only white space or comments; omission.go reads it

	explicit reflect.Value // the field that the tag explicit names, if any
	included bool          // comes from the configuration of another program
	twins    []*option     // further fields with the same name
}

const envPrefix = "SKEIN_"

func envName(name string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// options lists the fields of the struct that cfg points to, in order.
func options(cfg any) []*option {
	var all []*option
	for _, o := range walk(reflect.ValueOf(cfg).Elem(), option{}, "_") {
		if first := named(all, o.name); first != nil {
			first.twins = append(first.twins, o)
		} else {
			all = append(all, o)
		}
	}
	return all
}

// named returns the option with a name, or nil.
func named(opts []*option, name string) *option {
	if i := slices.IndexFunc(opts, func(o *option) bool { return o.name == name }); i >= 0 {
		return opts[i]
	}
	return nil
}

// walk lists the options in a struct. parent is no real option: its name and key are the prefixes for these options,
// and they inherit its reload and column. separator joins the key of a nested struct and the keys of its fields.
func walk(v reflect.Value, parent option, separator string) []*option {
	var all []*option
	for i := range v.NumField() {
		f := v.Type().Field(i)
		name := f.Tag.Get("conf")
		parent := parent
		parent.reload = cmp.Or(f.Tag.Get("reload"), parent.reload)

		switch {
		case f.Anonymous && f.Type.Kind() == reflect.Struct:
			all = append(all, walk(v.Field(i), parent.prefix(name, "_"), separator)...)
		case f.Tag.Get("except") != "":
			for _, o := range walk(v.Field(i), parent, separator) {
				if !matches(f.Tag.Get("except"), o.name) {
					o.included = true
					all = append(all, o)
				}
			}
		case name == "":
		case f.Type.Kind() == reflect.Struct && unmarshaler(v.Field(i)) == nil:
			all = append(all, walk(v.Field(i), parent.prefix(name, separator), separator)...)
		default:
			all = append(all, &option{
				name: parent.name + name, key: parent.key + snake(name), usage: f.Tag.Get("usage"),
				tag: f.Tag, secret: f.Tag.Get("secret") == "true", field: v.Field(i), explicit: v.FieldByName(f.Tag.Get("explicit")),
				reload: parent.reload, column: parent.column,
			})
		}
	}
	return all
}

// prefix returns the parent with which [walk] lists the fields of a nested struct with this name.
func (o *option) prefix(name, separator string) option {
	if name == "" {
		return *o
	}
	return option{name: o.name + name + "-", key: o.key + snake(name) + separator, reload: o.reload, column: o.column}
}

func snake(name string) string { return strings.ReplaceAll(name, "-", "_") }

// Set implements [pflag.Value]. The first value of a list replaces the default, and later
// values are appended.
func (o *option) Set(text string) error {
	fresh, err := o.parse(text)
	if err != nil {
		return err
	}

	if o.given && fresh.Kind() == reflect.Slice {
		fresh = reflect.AppendSlice(o.field, fresh)
	}
	o.store(fresh)
	o.blankFlag = blankValue.MatchString(text) && (o.blankFlag || !o.given)
	o.given = true
	return nil
}

// String implements [pflag.Value].
func (o *option) String() string {
	if !o.field.IsValid() {
		return ""
	}
	if o.isTable() {
		return flow(o.field)
	}

	values := o.values()
	for i, v := range values {
		values[i] = o.redact(v)
	}
	return strings.Join(values, ",")
}

// Type implements [pflag.Value]. It returns a word for the help text.
func (o *option) Type() string {
	if _, ok := reflect.TypeAssert[Size](o.field); ok {
		return "size"
	}
	if unmarshaler(o.field) != nil {
		return "text"
	}
	if o.isTable() {
		return "table"
	}
	if o.isList() {
		return "list"
	}
	if _, ok := reflect.TypeAssert[time.Duration](o.field); ok {
		return "duration"
	}
	switch o.field.Kind() { //nolint:exhaustive // the rest is text
	case reflect.Bool:
		return "bool"
	case reflect.Int, reflect.Int64, reflect.Uint64, reflect.Uint32, reflect.Float64:
		return "number"
	}
	return "text"
}

// parse converts the text of a flag, a variable or a key.
func (o *option) parse(text string) (reflect.Value, error) {
	switch {
	case strings.Contains(text, hidden+"@"):
		return reflect.Value{}, fmt.Errorf("replace %s with the password, which skein config show has hidden", hidden)
	case o.isTable():
		return parseTable(o, text)
	case o.isList():
		return o.parseList(text)
	}

	fresh := reflect.New(o.field.Type()).Elem()
	return fresh, parseInto(fresh, text)
}

// store sets the fields of the option.
func (o *option) store(value reflect.Value) {
	o.field.Set(value)
	if o.explicit.IsValid() {
		o.explicit.SetBool(true)
	}
	for _, twin := range o.twins {
		twin.store(value)
	}
}

// isList reports whether the option is a list of texts.
func (o *option) isList() bool {
	t := o.field.Type()
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.String
}

// values returns the value as text; for a list, one text for each item.
func (o *option) values() []string {
	if o.isList() {
		list := make([]string, o.field.Len())
		for i := range list {
			list[i] = o.field.Index(i).String()
		}
		return list
	}
	if m, ok := reflect.TypeAssert[encoding.TextMarshaler](o.field); ok {
		if text, err := m.MarshalText(); err == nil {
			return []string{string(text)}
		}
	}
	return []string{fmt.Sprint(o.field.Interface())}
}

func unmarshaler(v reflect.Value) encoding.TextUnmarshaler {
	u, _ := reflect.TypeAssert[encoding.TextUnmarshaler](v.Addr())
	return u
}
