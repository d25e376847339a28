package conf

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Markdown returns a table of all options of cfg with flag, variable, YAML key, default
// and meaning. The defaults are the current values of cfg. Below this table, each option
// that is a list of mappings has a table of its keys.
func Markdown(cfg Config) string {
	var b, below strings.Builder
	own := slices.DeleteFunc(options(cfg), func(o *option) bool { return o.included })
	for _, section := range sections(own, func(o *option) string { return o.name }) {
		fmt.Fprintf(&b, "### %s\n\n| Flag | Environment | YAML | Default | Meaning |\n|---|---|---|---|---|\n", section.title)
		for _, o := range section.options {
			fmt.Fprintf(&b, "| `--%s` | `%s` | `%s` | %s | %s |\n",
				o.name, envName(o.name), o.key, code(o.shown()), cell(o.usage))
			if o.isTable() {
				below.WriteString(o.markdown())
			}
		}
		b.WriteByte('\n')
	}
	return strings.TrimSuffix(b.String(), "\n") + below.String()
}

// code formats text as code for a cell of a Markdown table.
func code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + cell(text) + "`"
}

func cell(text string) string { return strings.ReplaceAll(text, "|", "\\|") }

// YAML returns cfg as a file that [Load] can read. Each key has a comment with its
// meaning. Secrets are omitted.
func YAML(cfg Config) string {
	var b strings.Builder
	for i, o := range options(cfg) {
		if i > 0 {
			b.WriteByte('\n')
		}
		fmt.Fprintf(&b, "# %s\n", o.usage)
		if o.secret {
			fmt.Fprintf(&b, "# %s: (secret)\n", o.key)
		} else {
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
