package conf

import (
	"regexp"
	"strconv"
	"strings"
)

// Public returns the value of each option of cfg, by its YAML key, in a form that may leave the process. A table has
// the number of its elements, or "" without any. Each element has an entry, as has each of its keys that was given,
// such as namespaces["room:*"].join. The items of a list are joined with commas.
func Public(cfg Config) map[string]string {
	values := map[string]string{}
	for _, o := range options(cfg) {
		if o.isTable() {
			o.tableValues(values)
		} else {
			values[o.key] = o.public()
		}
	}
	return values
}

func (o *option) tableValues(values map[string]string) {
	values[o.key] = ""
	if n := o.field.Len(); n > 0 {
		values[o.key] = strconv.Itoa(n)
	}

	defaults := columns(blank(o.field.Type()))
	for i, name := range o.rowNames() {
		row, key := o.field.Index(i), rowKey(o.key, name)
		values[key] = "set"

		e, inherits := inheritingOf(row)
		for j, c := range columns(row) {
			given := c.exact() != defaults[j].exact() || inherits && e.gives(c.name)
			if j > 0 && given { // the first column is the element's name
				values[key+"."+c.key] = c.public()
			}
		}
	}
}

// public returns the value of an option without anything that could be a secret. That includes the name of a file of
// secrets, because people give the secret itself instead.
func (o *option) public() string {
	value := strings.ToValidUTF8(strings.Join(o.values(), ","), "\uFFFD")
	if value != "" && o.tag.Get("secret") != "" {
		return hidden
	}
	return withoutCredentials(value)
}

// HidesPart reports whether a value of [Public] is incomplete, so that two equal ones can stand for different values.
func HidesPart(value string) bool { return strings.Contains(value, hidden) }

// urlPath matches the host and the path of a URL. Without a host, as in dns:///chat:50051, the path is the address.
var urlPath = regexp.MustCompile(`(://[^/,?#]+/)[^?#]+`)

// withoutCredentials hides the user, the path and the query of what may be a URL. Unlike [Redact], it does not rely on
// the names of parameters. Only for the path does it need a scheme.
func withoutCredentials(value string) string {
	scheme := ""
	if before, _, found := strings.Cut(value, "://"); found && !strings.ContainsAny(before, "@?#=") {
		scheme = before + "://"
	}
	rest := value[len(scheme):]

	// People do not escape their passwords, so a password ends at the last @.
	user, query := strings.LastIndex(rest, "@"), strings.IndexAny(rest, "?#")
	if end := strings.IndexAny(rest, "/?#"); end >= 0 && end < user {
		return scheme + hidden // either part could contain the other's sign
	}

	if query >= 0 {
		rest = rest[:query+1] + hidden
	}
	if user >= 0 {
		rest = hidden + rest[user:]
	}
	return urlPath.ReplaceAllString(scheme+rest, "${1}"+hidden)
}
