package display

import (
	"regexp"
	"strings"
)

// markdownSyntax matches what Markdown could take for emphasis, a tag, a link, an entity or code. An underscore
// inside of a word means nothing.
var markdownSyntax = regexp.MustCompile("[*<\\[\\\\`~]|&\\w+;|\\b_|_\\b")

// Markdown escapes plain text, so that a page shows it unchanged.
func Markdown(text string) string { return markdownSyntax.ReplaceAllString(text, `\$0`) }

// CodeSpan formats a text without backquotes as code in Markdown. An empty text stays empty.
func CodeSpan(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

// TableRow returns a row of a Markdown table. Its cells are Markdown.
func TableRow(cells ...string) string {
	var b strings.Builder
	for _, cell := range cells {
		b.WriteString("| " + strings.NewReplacer("|", `\|`, "\n", " ").Replace(cell) + " ")
	}
	return b.String() + "|\n"
}

// TableHead returns the beginning of a Markdown table with these columns.
func TableHead(columns ...string) string {
	return TableRow(columns...) + strings.Repeat("|---", len(columns)) + "|\n"
}
