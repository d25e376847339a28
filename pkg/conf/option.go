package conf

import (
	"encoding"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// Names of options with a special meaning.
const (
	configFlag  = "config"
	helpFlag    = "help"
	versionFlag = "version"
	listenFlag  = "listen"
)

// option is one field of a configuration. It is the [pflag.Value] of its flag.
type option struct {
	name   string // kebab case, with prefixes
	key    string // YAML key in snake case; "." separates the keys of nested mappings
	usage  string
	secret bool
	each   bool          // a list of values repeats the element of its table
	field  reflect.Value // addressable
	given  bool          // set by a flag; later values are then appended to a list
}

func envName(name string) string {
	return "SKEIN_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// options lists the fields of the struct that cfg points to, in order.
func options(cfg any) []*option {
	return walk(reflect.ValueOf(cfg).Elem(), option{}, "_")
}

// walk lists the fields of a struct. The names and keys of parent are their prefixes.
// below separates the key of a struct field from the keys of its fields.
func walk(v reflect.Value, parent option, below string) []*option {
	var all []*option
	for i := range v.NumField() {
		f, name := v.Type().Field(i), v.Type().Field(i).Tag.Get("conf")
		switch {
		case f.Anonymous && f.Type.Kind() == reflect.Struct:
			all = append(all, walk(v.Field(i), parent.prefix(name, "_"), below)...)
		case name == "":
		case f.Type.Kind() == reflect.Struct && unmarshaler(v.Field(i)) == nil:
			all = append(all, walk(v.Field(i), parent.prefix(name, below), below)...)
		default:
			all = append(all, &option{
				name: parent.name + name, key: parent.key + snake(name), usage: f.Tag.Get("usage"),
				each: f.Tag.Get("each") == "true", secret: f.Tag.Get("secret") == "true", field: v.Field(i),
			})
		}
	}
	return all
}

// prefix returns the prefixes for the fields of a struct.
func (o *option) prefix(name, below string) option {
	if name == "" {
		return *o
	}
	return option{name: o.name + name + "-", key: o.key + snake(name) + below}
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
	o.field.Set(fresh)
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
		values[i] = Redact(v)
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

// parse converts the text of a flag or variable.
func (o *option) parse(text string) (reflect.Value, error) {
	if o.isTable() {
		return parseTable(o, text)
	}
	return o.convert([]string{text})
}

// convert converts plain values. Only lists accept more than one.
func (o *option) convert(values []string) (reflect.Value, error) {
	fresh := reflect.New(o.field.Type()).Elem()
	if fresh.Kind() == reflect.Slice {
		fresh.Set(reflect.ValueOf(splitList(values, splitter(fresh))))
		return fresh, nil
	}
	if len(values) != 1 {
		return fresh, fmt.Errorf("takes one value, got %d", len(values))
	}
	return fresh, parseInto(fresh, values[0])
}

// splitter returns the function that splits a text into the items of a list.
func splitter(list reflect.Value) func(text string) []string {
	if own, ok := reflect.TypeAssert[interface{ Split(text string) []string }](list); ok {
		return own.Split
	}
	return func(text string) []string { return strings.Split(text, ",") }
}

func splitList(values []string, split func(text string) []string) []string {
	list := []string{}
	for _, v := range values {
		for _, item := range split(v) {
			if item = strings.TrimSpace(item); item != "" {
				list = append(list, item)
			}
		}
	}
	return list
}

func parseInto(v reflect.Value, text string) error {
	if u := unmarshaler(v); u != nil {
		if err := u.UnmarshalText([]byte(text)); err != nil {
			return fmt.Errorf("%q: %w", text, err)
		}
		return nil
	}
	if _, ok := reflect.TypeAssert[time.Duration](v); ok {
		d, err := time.ParseDuration(text)
		v.SetInt(int64(d))
		return explain(err, text, `a duration such as "30s" or "1m30s"`)
	}
	switch v.Kind() { //nolint:exhaustive // the package documentation lists the allowed types
	case reflect.String:
		v.SetString(text)
		return nil
	case reflect.Bool:
		b, err := strconv.ParseBool(text)
		v.SetBool(b)
		return explain(err, text, "true or false")
	case reflect.Int, reflect.Int64:
		n, err := strconv.ParseInt(text, 10, v.Type().Bits())
		v.SetInt(n)
		return explain(err, text, "a whole number")
	case reflect.Uint64, reflect.Uint32:
		n, err := strconv.ParseUint(text, 10, v.Type().Bits())
		v.SetUint(n)
		return explain(err, text, "a whole number of at least 0")
	case reflect.Float64:
		f, err := strconv.ParseFloat(text, 64)
		v.SetFloat(f)
		return explain(err, text, "a number")
	}
	return fmt.Errorf("a field of type %s cannot be configured", v.Type())
}

func explain(err error, text, want string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%q is not %s", text, want)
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
