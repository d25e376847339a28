package output

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/charmbracelet/x/term"

	"github.com/skein-mesh/skein/internal/display"
)

// Update is the state of the fleet after one query.
type Update struct {
	Line    string // for text output
	View    any    // for JSON output
	Done    bool
	Failure error // why the operation will not finish; nil if it may
}

// Progress prints updates. On a terminal, each update replaces the previous one.
// Otherwise, each change is a new line.
type Progress struct {
	out   io.Writer
	json  bool
	width int // of the terminal in characters, 0 for none
	last  string
}

// NewProgress returns a progress that writes text, or JSON, to out.
func NewProgress(out io.Writer, json bool) *Progress {
	return &Progress{out: out, json: json, width: width(out)}
}

// width returns the width of a terminal in characters, or 0 for other writers.
func width(stream any) int {
	f, ok := stream.(*os.File)
	if !ok || !term.IsTerminal(f.Fd()) {
		return 0
	}

	w, _, err := term.GetSize(f.Fd())
	if err != nil || w < 2 {
		return 80
	}
	return w
}

// Show prints an update, unless it equals the last one.
func (p *Progress) Show(update Update) {
	line := update.Line
	if p.json {
		var text strings.Builder
		if err := encode(&text, update.View, ""); err != nil {
			return // views are plain structs
		}
		line = strings.TrimSuffix(text.String(), "\n")
	}

	if line == p.last {
		return
	}
	p.last = line

	line = display.Text(line)
	if p.json || p.width == 0 {
		fmt.Fprintln(p.out, line)
		return
	}

	if runes := []rune(line); len(runes) >= p.width {
		line = string(runes[:p.width-2]) + "…" // a line that wraps could not be replaced
	}
	fmt.Fprint(p.out, "\r\x1b[K"+line) // no newline, so that the next update replaces the line
}

// End keeps the last update on the screen, and prints a final message unless it is empty.
func (p *Progress) End(message string) {
	if p.json {
		return
	}
	if p.width > 0 && p.last != "" {
		fmt.Fprintln(p.out)
	}
	if message != "" {
		fmt.Fprintln(p.out, message)
	}
}

// Terminal reports whether a stream is a terminal.
func Terminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(f.Fd())
}
