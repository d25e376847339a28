package conf

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Values of the tag reload.
const (
	reloadAll  = "true" // the option, or all options of a struct
	reloadRows = "rows" // a table whose elements are fixed; their own tags decide
)

// Pin gives the options of next that need a restart the values that they have in running. It
// returns the YAML keys of those that differed. Both are pointers to the same type.
func Pin(next, running Config) []string { return pin(options(next), options(running), "") }

func pin(next, running []*option, prefix string) (differed []string) {
	for i, o := range next {
		was := running[i]
		switch o.reload {
		case reloadAll:
		case reloadRows:
			differed = append(differed, o.pinRows(was)...)
		default:
			if o.exact() != was.exact() {
				differed = append(differed, prefix+o.key)
			}
			// Each field with this name gets the running value of the same field, because their defaults can differ.
			for j, twin := range append([]*option{o}, o.twins...) {
				twin.restore(append([]*option{was}, was.twins...)[j])
			}
		}
	}
	return differed
}

func (o *option) restore(was *option) {
	o.field.Set(was.field)
	if o.explicit.IsValid() {
		o.explicit.Set(was.explicit)
	}
}

// pinRows gives a table the elements of the running table was, which it matches by their first column. An element
// that both tables have takes the new values of its reloadable keys. Adding, removing or moving one needs a restart.
func (o *option) pinRows(was *option) (differed []string) {
	given, before := o.rowNames(), was.rowNames()
	if !slices.Equal(given, before) {
		differed = append(differed, o.key)
	}

	rows := reflect.AppendSlice(reflect.Zero(o.field.Type()), was.field) // a copy of the running table
	for i, name := range before {
		j := slices.Index(given, name)
		if j < 0 {
			continue
		}

		row, old := rows.Index(i), was.field.Index(i)
		row.Set(o.field.Index(j))
		differed = append(differed, pin(columns(row), columns(old), rowKey(o.key, name)+".")...)

		// Whether a key was given decides what the element inherits, so that is pinned too.
		for _, c := range columns(row) {
			if e, ok := inheritingOf(row); ok && c.reload == "" {
				earlier, _ := inheritingOf(old)
				e.setGiven(c.name, earlier.gives(c.name))
			}
		}
	}

	o.store(rows)
	return differed
}

// rowNames returns the first column of each element of a table.
func (o *option) rowNames() []string {
	names := make([]string, o.field.Len())
	for i := range names {
		names[i] = columns(o.field.Index(i))[0].String()
	}
	return names
}

// exact returns a text that is equal for equal values. It contains secrets.
func (o *option) exact() string {
	if !o.isTable() {
		// Only an element of a table distinguishes an empty list from a missing one.
		return fmt.Sprintf("%q %t", o.values(), o.column && o.isList() && o.field.IsNil())
	}

	var b strings.Builder
	for i := range o.field.Len() {
		for _, c := range columns(o.field.Index(i)) {
			b.WriteString(c.exact())
		}
	}
	return b.String()
}

// Rules returns a short digest of each reloadable option of cfg, by its YAML key. The digest of
// an option with the tag secret:"file" is that of the result of content for each path. A table
// has further entries: one for each element, such as namespaces["room:*"], and one for each key of
// an element that has neither its default nor its implied value, such as namespaces["room:*"].join.
func Rules(cfg Config, content func(path string) string) map[string]string {
	rules := map[string]string{}
	for _, o := range options(cfg) {
		switch {
		case o.reload == "":
		case o.isTable():
			o.tableRules(rules, content)
		default:
			rules[o.key] = o.digest(content)
		}
	}
	return rules
}

// Fixed is [Rules] for the options that need a restart. It leaves out secrets, because a digest would confirm a guessed
// password. Such keys of a table's elements share one entry, which has the key of the table and a star: mounts.*.
func Fixed(cfg Config) map[string]string {
	fixed := map[string]string{}
	for _, o := range options(cfg) {
		switch {
		case o.secret:
		case o.reload == "":
			fixed[o.key] = digest(o.String())
		case o.reload == reloadRows:
			var values []string
			for i, name := range o.rowNames() {
				for _, c := range columns(o.field.Index(i)) {
					if c.reload == "" && !c.secret {
						values = append(values, name+c.key+c.String())
					}
				}
			}
			slices.Sort(values)
			fixed[o.key+".*"] = digest(strings.Join(values, "\n"))
		}
	}
	return fixed
}

func (o *option) tableRules(rules map[string]string, content func(path string) string) {
	var all []string
	defaults := columns(blank(o.field.Type()))
	for i, name := range o.rowNames() {
		row, key := o.field.Index(i), rowKey(o.key, name)
		rules[key] = digest("") // this entry only shows that the element exists
		all = append(all, key)

		e, inherits := inheritingOf(row)
		for j, c := range columns(row) {
			overrides := inherits && e.gives(c.name)
			implied := c.tag.Get("implied") != "" && c.String() == c.tag.Get("implied")
			given := (c.exact() != defaults[j].exact() && !implied) || overrides
			reloadable := o.reload == reloadAll || c.reload != ""
			if j > 0 && given && reloadable { // the first column is the element's name
				rules[key+"."+c.key] = c.digest(content)
				all = append(all, key+c.key+rules[key+"."+c.key])
			}
		}
	}

	slices.Sort(all)
	rules[o.key] = digest(strings.Join(all, "\n"))
}

func (o *option) digest(content func(path string) string) string {
	if o.tag.Get("secret") != "file" {
		return digest(o.exact())
	}

	var contents []string
	for _, path := range o.values() {
		if path != "" {
			contents = append(contents, content(path))
		}
	}
	slices.Sort(contents)
	return digest(fmt.Sprintf("%q", contents))
}

// digest is long enough to tell two values apart, and too short to identify a secret.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:4])
}
