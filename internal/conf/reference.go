package conf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/skein-mesh/skein/internal/display"
)

// Reference documents several programs on one page, one after the other. The zero value is an empty page.
// The manual uses [Catalog] instead.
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
			row := display.TableRow(display.CodeSpan("--"+o.name), display.CodeSpan(envName(o.name)),
				display.CodeSpan(o.key), display.CodeSpan(o.shown()), o.meaning())
			first := r.claim(row, program)
			if first == program {
				rows.WriteString(row)
			} else {
				shared[first] = append(shared[first], display.CodeSpan("--"+o.name))
			}

			if o.isTable() {
				firstWithKeys := r.claim(o.markdown("###"), program)
				if firstWithKeys == program {
					below.WriteString(o.markdown("###"))
				}
			}
		}

		fmt.Fprintf(&b, "### %s\n\n", section.title)
		if rows.Len() > 0 {
			fmt.Fprintf(&b, "| Flag | Environment | YAML | Default | Meaning |\n|---|---|---|---|---|\n%s\n", &rows)
		}
		for _, first := range slices.Sorted(maps.Keys(shared)) {
			anchor := strings.ReplaceAll(first, " ", "-")
			fmt.Fprintf(&b, "As for [%s](#%s): %s.\n\n", first, anchor, strings.Join(shared[first], ", "))
		}
	}

	return strings.TrimSuffix(b.String(), "\n") + below.String()
}

// claim returns the first program that has a text. If there is none yet, it records this one.
func (r *Reference) claim(text, program string) string {
	if r.first == nil {
		r.first = map[string]string{}
	}
	r.first[text] = cmp.Or(r.first[text], program)
	return r.first[text]
}
