package conf

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// YAML returns cfg as a file that [Load] can read. Each key has a comment with its
// meaning. Secrets are omitted, and so are the defaults of options that must be stated.
func YAML(cfg Config) string {
	var given []string
	if l, ok := cfg.(warned); ok {
		given = l.loaded().given
	}
	undecided := func(o *option) bool { return o.mustBeStated() && !slices.Contains(given, o.name) }

	var b strings.Builder
	for i, o := range options(cfg) {
		if i > 0 {
			b.WriteByte('\n')
		}
		fmt.Fprintf(&b, "# %s\n", o.usage)
		switch {
		case o.secret:
			fmt.Fprintf(&b, "# %s: (secret)\n", o.key)
		case o.tag.Get("omit") == "empty" && o.field.IsZero(), undecided(o):
			fmt.Fprintf(&b, "# %s:\n", o.key)
		default:
			b.WriteString(encode(mapping([]*option{o})))
		}
	}
	return b.String()
}

// Values returns the keys and values of [YAML], for output in another format.
func Values(cfg Config) (map[string]any, error) {
	values := map[string]any{}
	if err := yaml.Unmarshal([]byte(YAML(cfg)), &values); err != nil {
		return nil, fmt.Errorf("read the configuration back: %w", err)
	}
	return values, nil
}

// shown returns the value for output, without secrets.
func (o *option) shown() string {
	if o.secret && o.String() != "" {
		return hidden
	}
	return o.String()
}
