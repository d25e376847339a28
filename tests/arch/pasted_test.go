package arch

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	shellLanguages = []string{"", "sh", "bash", "zsh", "shell", "console"}

	hereDocument = regexp.MustCompile(`(?:^|[^<])<<-? *['"]?(\w+)`)
	quotedOrNote = regexp.MustCompile(`\\.|'[^']*'|"(?:\\.|[^"\\])*"|(?:^|[\s;])#.*`)
)

// pastedComments returns the comments in the shell blocks of a page.
func pastedComments(page string) (comments []string) {
	for i, block := range regexp.MustCompile("(?m)^ *```").Split(page, -1) {
		language, commands, _ := strings.Cut(block, "\n")
		if i%2 == 0 || !slices.Contains(shellLanguages, language) {
			continue
		}

		for _, part := range quotedOrNote.FindAllString(withoutHereDocuments(commands), -1) {
			part = strings.TrimLeft(part, " \t\n;")
			if strings.HasPrefix(part, "#") {
				comments = append(comments, part)
			}
		}
	}

	return comments
}

func withoutHereDocuments(commands string) string {
	var kept strings.Builder
	end := ""
	for line := range strings.Lines(commands) {
		switch end {
		case "":
			kept.WriteString(line)
			if match := hereDocument.FindStringSubmatch(line); match != nil {
				end = match[1]
			}
		case strings.TrimSpace(line):
			end = ""
		}
	}

	return kept.String()
}

// At the prompt of zsh, the shell of macOS, the words of a comment become arguments.
func TestShellBlocksHaveNoComments(t *testing.T) {
	t.Parallel()
	for block, want := range map[string]int{
		"sh\nmake dev # it's up\nls # it's not":  2,
		"\n# first\nls":                          1,
		"sh\necho 'a # b' \" #\" $# http://a/#b": 0,
		"sh\ncat <<END\n# kept\nEND\nls # lost":  1,
		"yaml\na: b # c":                         0,
	} {
		if got := pastedComments("# Title\n```" + block + "\n```\n# Next\n"); len(got) != want {
			t.Errorf("%q: got %q, want %d comments", block, got, want)
		}
	}

	for _, name := range files(t, ".md") {
		for _, comment := range pastedComments(fileText(t, name)) {
			t.Errorf("%s: move %q out of its shell block, into the prose", name, comment)
		}
	}
}
