// Package markdown writes help texts into the generated pages of the manual, so that readers see them unchanged.
package markdown

import (
	"regexp"
	"strings"
)

// syntax matches what Markdown could take for emphasis, a tag, a link, an entity or code. An underscore inside of a
// word means nothing.
var syntax = regexp.MustCompile("[*<\\[\\\\`~]|&\\w+;|\\b_|_\\b")

// Text escapes plain text.
func Text(text string) string { return syntax.ReplaceAllString(text, `\$0`) }

// Code formats a text without backquotes as code. An empty text stays empty.
func Code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

// Row returns a row of a table. Its cells are Markdown.
func Row(cells ...string) string {
	var b strings.Builder
	for _, cell := range cells {
		b.WriteString("| " + strings.NewReplacer("|", `\|`, "\n", " ").Replace(cell) + " ")
	}
	return b.String() + "|\n"
}

// Table returns the beginning of a table with these columns.
func Table(columns ...string) string {
	return Row(columns...) + strings.Repeat("|---", len(columns)) + "|\n"
}
