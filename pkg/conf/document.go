package conf

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Reference documents several programs on one page. The zero value is an empty page.
type Reference struct {
	first map[string]string // the first program with each row, and with each table of keys
}

// Markdown returns a table of all options of cfg with flag, variable, YAML key, default
// and meaning. The defaults are the current values of cfg. Below this table, each option
// that is a list of mappings has a table of its keys.
//
// It only names the options that an earlier program
// has with the same default and meaning. It links to the heading with the name of that program.
func (r *Reference) Markdown(program string, cfg Config) string {
	var b, below strings.Builder
	own := slices.DeleteFunc(options(cfg), func(o *option) bool { return o.included })
	for _, section := range sections(own, func(o *option) string { return o.name }) {
		var rows strings.Builder
		shared := map[string][]string{}
		for _, o := range section.options {
			row := fmt.Sprintf("| `--%s` | `%s` | `%s` | %s | %s |\n", o.name, envName(o.name), o.key, code(o.shown()), o.meaning())
			first := r.claim(row, program)
			if first == program {
				rows.WriteString(row)
			} else {
				shared[first] = append(shared[first], code("--"+o.name))
			}

			if o.isTable() {
				firstWithKeys := r.claim(o.markdown(), program)
				if firstWithKeys == program {
					below.WriteString(o.markdown())
				}
			}
		}

		fmt.Fprintf(&b, "### %s\n\n", section.title)
		if rows.Len() > 0 {
			fmt.Fprintf(&b, "| Flag | Environment | YAML | Default | Meaning |\n|---|---|---|---|---|\n%s\n", &rows)
		}
		for _, first := range slices.Sorted(maps.Keys(shared)) {
			fmt.Fprintf(&b, "As for [%s](#%s): %s.\n\n", first, strings.ReplaceAll(first, " ", "-"), strings.Join(shared[first], ", "))
		}
	}

	return strings.TrimSuffix(b.String(), "\n") + below.String()
}

// meaning returns the description of the option for a cell of a table.
func (o *option) meaning() string {
	text := cell(withKeys(o.usage))
	if o.isTable() {
		text += fmt.Sprintf(" ([keys of an element](#the-keys-of-%s))", o.key)
	}
	if o.reload == reloadAll {
		return "**Reloadable.** " + text
	}
	return text
}

// withKeys spells the options in a help text as the keys of a file.
func withKeys(usage string) string {
	return regexp.MustCompile(`[\w-]+`).ReplaceAllStringFunc(usage, func(word string) string {
		if key := snake(word); key != word && slices.Contains(strings.Fields(fleetKeys), key) {
			return code(key)
		}
		return word
	})
}

// claim returns the first program that has a text. If there is none yet, it records this one.
func (r *Reference) claim(text, program string) string {
	if r.first == nil {
		r.first = map[string]string{}
	}
	r.first[text] = cmp.Or(r.first[text], program)
	return r.first[text]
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
		switch {
		case o.secret:
			fmt.Fprintf(&b, "# %s: (secret)\n", o.key)
		case o.tag.Get("omit") == "empty" && o.field.IsZero():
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
