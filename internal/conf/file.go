package conf

import (
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// given is the value of one option in a file.
type given struct {
	option *option
	value  reflect.Value
}

// readFile reads a YAML file. It reports unknown keys, repeated keys and invalid values
// with their lines.
func readFile(path string, opts []*option, getenv func(string) string) *fileReader {
	text, err := os.ReadFile(path) //nolint:gosec // the operator names the file
	if err != nil {
		return &fileReader{unreadable: true, problems: []string{fmt.Sprintf("--config: %v", err)}}
	}
	return readText(string(text), path, opts, getenv)
}

func readText(text, path string, opts []*option, getenv func(string) string) *fileReader {
	r := newFileReader(path, opts)
	r.content = text
	r.others = map[string]string{}
	r.getenv = getenv
	for _, other := range otherOptions(opts) {
		r.names = append(r.names, snake(other))
		r.others[snake(other)] = other
	}

	err := r.documents(yaml.NewDecoder(strings.NewReader(text)))
	if err == nil && len(r.problems) == 0 {
		return r
	}

	r.unreadable = err != nil

	// A known typo explains more than the parser's error does.
	if typos := findTypos(path+":", text); len(typos) > 0 {
		r.problems = append(typos, r.problems...)
	} else if err != nil {
		r.problems = append(r.problems, fmt.Sprintf("%s: %s", path, syntaxError(located(err, text))))
	}
	return r
}

var unknownAnchor = regexp.MustCompile(`unknown anchor '.*' referenced`)

// syntaxError returns the text of an error of package yaml. It omits the name of an anchor, which may be a secret.
func syntaxError(err error) string {
	return unknownAnchor.ReplaceAllString(strings.TrimPrefix(err.Error(), "yaml: "), "a value begins with *, but names no anchor; put it in quotes")
}

// documents reads all documents of a file as one.
func (r *fileReader) documents(decoder *yaml.Decoder) error {
	for {
		var doc yaml.Node
		err := decoder.Decode(&doc)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		r.substitute(doc.Content[0], r.others)
		if root := doc.Content[0]; root.Kind == yaml.MappingNode {
			r.mapping(root, "", "")
		} else if root.Tag != "!!null" {
			r.problem(root, "must be a list of keys with values")
		}
	}
}

// fileReader reads one set of options: those of a file, or of one element of a
// table.
//
// It continues after a problem, so that one run reports all of them. Values are only collected in given; the caller
// stores them.
type fileReader struct {
	path    string // empty for a flag or variable
	content string // of the whole file
	byKey   map[string]*option
	names   []string
	others  map[string]string   // options of other services, by key
	getenv  func(string) string // nil for an element of a table

	seen     map[string]int // line where each key was given
	given    []given
	skipped  []string // given options of other services
	problems []string

	unreadable bool // the file is missing or no YAML, so it can have more keys than seen
}

func newFileReader(path string, opts []*option) *fileReader {
	r := &fileReader{path: path, byKey: map[string]*option{}, seen: map[string]int{}}
	for _, o := range opts {
		r.byKey[o.key] = o
		r.names = append(r.names, o.key)
	}
	return r
}

func (r *fileReader) problem(n *yaml.Node, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	if r.path != "" {
		message = fmt.Sprintf("%s:%d: %s", r.path, n.Line, message)
	}
	r.problems = append(r.problems, message)
}

// mapping reads the keys of one mapping. prefix is the path of the enclosing keys, with which options are looked up.
// shown is that path for error messages, where it also names the table.
func (r *fileReader) mapping(m *yaml.Node, prefix, shown string) {
	for i := 0; i+1 < len(m.Content); i += 2 {
		key, value := m.Content[i], followed(m.Content[i+1])
		full, name := prefix+snake(key.Value), shown+key.Value

		o, known := r.byKey[full]
		strayJoinRule := r.others != nil && full == "join" && slices.Contains([]string{"open", "token", "handler"}, value.Value)
		switch {
		case strayJoinRule:
			// It is also an option of routers, so edges would silently ignore it.
			r.problem(key, `"join: %s" is a rule of a namespace; indent it like the key topics. For a router with this host name, add its port`, value.Value)
		case !known && r.others[full] != "":
			r.skipped = append(r.skipped, r.others[full])
		case !known && value.Kind == yaml.MappingNode && r.keysBelow(full) != nil:
			r.mapping(value, full+".", name+".")
		case !known && r.keysBelow(full) != nil:
			r.problem(key, "%q takes a mapping with the keys %s", name, strings.Join(r.keysBelow(full), ", "))
		case key.Tag == "!!merge":
			r.problem(key, "merging with << is not supported; repeat the keys, or use an alias for a whole value")
		case !known && removal(full) != "":
			r.problem(key, "%q %s", name, removal(full))
		case !known:
			suggestion := suggest("", strings.ToLower(full), r.names)
			r.problem(key, "unknown key %q%s", shown+unknownKey(key.Value, suggestion != ""), suggestion)
		case r.seen[o.key] != 0:
			r.problem(key, "%q is given twice, first on line %d", name, r.seen[o.key])
		default:
			r.seen[o.key] = key.Line
			r.value(o, name, key, value)
		}
	}
}

// followed returns the target of an alias, and all other nodes unchanged.
func followed(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func (r *fileReader) value(o *option, name string, key, value *yaml.Node) {
	switch {
	case value.Tag == "!!null":
		r.problem(key, "%q has no value", name)
	case o.isTable():
		r.table(o, name, value)
	case value.Kind == yaml.ScalarNode:
		text := r.text(name, value)
		if parsed, err := o.parse(text); err != nil {
			r.problem(key, "%s: %v", name, err)
		} else {
			r.given = append(r.given, given{o, parsed})
		}
	case value.Kind == yaml.SequenceNode && o.isList():
		var items []string
		for _, item := range value.Content {
			item = followed(item)
			if item.Kind != yaml.ScalarNode {
				r.problem(item, "%q takes a list of plain values", name)
				return
			}
			items = append(items, r.text(name, item))
		}
		r.given = append(r.given, given{o, o.list(items)})
	default:
		r.problem(key, "%q takes a %s", name, o.Type())
	}
}

// text returns the value of a scalar.
func (r *fileReader) text(name string, scalar *yaml.Node) string {
	if found := pasted.FindString(scalar.Value); found != "" && scalar.Style == 0 {
		r.problem(scalar, `%s: has a typographic quote or an invisible character (%+q) around it; remove it, or put the value in "straight quotes"`, name, found)
	}
	return scalar.Value
}

// keysBelow returns the keys of the nested mapping at key, or nil if there is none.
func (r *fileReader) keysBelow(key string) []string {
	var keys []string
	for _, name := range r.names {
		if rest, ok := strings.CutPrefix(name, key+"."); ok {
			keys = append(keys, rest)
		}
	}
	return keys
}
