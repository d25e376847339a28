// Package display writes text so that it stays text. A name that a client has chosen cannot control a terminal,
// reverse a line or change the meaning of a command, and a help text cannot become markup in the manual.
package display

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
)

// hidden reports whether a character acts on the output, or is invisible. Joiners and tags
// are not included, because scripts and emoji need them.
func hidden(r rune) bool {
	isTag := r >= 0xe0020 && r <= 0xe007f
	needed := unicode.Is(unicode.Join_Control, r) || isTag
	return !needed && unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}

// escape replaces the hidden characters of a text, and bytes that are not UTF-8.
func escape(text string, replacement func(rune) string) string {
	var b strings.Builder
	for _, r := range text {
		if hidden(r) {
			b.WriteString(replacement(r))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Text returns one line. Control characters become question marks, and invisible characters
// become escapes such as \u202e.
func Text(text string) string {
	return escape(text, func(r rune) string {
		if unicode.IsControl(r) {
			return "?"
		}
		return strings.Trim(strconv.QuoteRuneToASCII(r), "'")
	})
}

// JSON returns an equivalent JSON text without hidden characters in its strings.
func JSON(text string) string {
	return escape(text, func(r rune) string {
		if r < ' ' { // only between values
			return string(r)
		}

		high, low := utf16.EncodeRune(r)
		if r > 0xffff {
			return fmt.Sprintf(`\u%04x\u%04x`, high, low)
		}
		return fmt.Sprintf(`\u%04x`, r)
	})
}

// JSONLines returns a writer that applies [JSON]. Each write must be a complete JSON text.
func JSONLines(w io.Writer) io.Writer { return jsonLines{w} }

type jsonLines struct{ io.Writer }

// Write implements [io.Writer].
func (w jsonLines) Write(line []byte) (int, error) {
	if !slices.ContainsFunc(line, func(b byte) bool { return b > '~' }) { // JSON has escaped the others
		return w.Writer.Write(line)
	}
	_, err := io.WriteString(w.Writer, JSON(string(line)))
	return len(line), err
}

var plainWord = regexp.MustCompile(`^[\w./:,@%+-][\w./:,@%+=-]*$`) // zsh expands a leading =

// Command returns a line that a shell splits into the words. It returns "" if a word
// contains NUL, at which a shell would cut it to another name.
func Command(words ...string) string {
	line := make([]string, len(words))
	for i, word := range words {
		switch {
		case strings.ContainsRune(word, 0):
			return ""
		case plainWord.MatchString(word):
			line[i] = word
		case strings.ContainsFunc(word, hidden):
			// Without \', a shell that does not know $'...' still reads one word.
			line[i] = "$'" + escape(strings.NewReplacer(`\`, `\\`, `'`, `\x27`).Replace(word), hexBytes) + "'"
		default:
			line[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(line, " ")
}

// hexBytes works in every locale, unlike \u.
func hexBytes(r rune) string {
	return `\x` + strings.ReplaceAll(fmt.Sprintf("% x", string(r)), " ", `\x`)
}

// Arguments returns a subcommand with its names and flags. If a name would be read as a
// flag, the names come last, after "--".
func Arguments(command string, names []string, flags ...string) []string {
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, "-") }) {
		return slices.Concat([]string{command}, flags, []string{"--"}, names)
	}
	return slices.Concat([]string{command}, names, flags)
}
