// Package output prints the results of commands as text, tables or JSON.
package output

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"github.com/skein-mesh/skein/internal/conf"
	"github.com/skein-mesh/skein/internal/display"
	"github.com/skein-mesh/skein/internal/proc"
)

// Printer writes the results and the messages of one command.
type Printer struct {
	Stdout, Stderr io.Writer
	JSON           bool // results are JSON instead of text

	pipes []*proc.Output // see [Printer.Detach]
}

// ErrFindings ends a command with exit code 1 after it has printed its findings.
var ErrFindings = errors.New("there are findings")

// Detach makes the output of a command that runs a server independent of its reader. Other
// commands wait for their reader, and end with it.
func (p *Printer) Detach() {
	for _, w := range []*io.Writer{&p.Stdout, &p.Stderr} {
		if file, ok := (*w).(*os.File); ok {
			pipe := proc.OpenOutput(file)
			*w = pipe
			p.pipes = append(p.pipes, pipe)
		}
	}
}

// Flush writes what is pending after [Printer.Detach].
func (p *Printer) Flush() {
	for _, pipe := range p.pipes {
		pipe.Flush()
	}
}

// Report is the output of a command: Value as JSON, or Text. Each part of Text is a line,
// named values ([][2]string, or a struct) or a table (a slice of structs). If Text is nil,
// Value is printed like such a part.
//
// The tag col:"NAME" makes a field visible in text. With ",detail" tables leave it
// out, and with ",optional" it is left out where it is empty.
type Report struct {
	Value any
	Text  []any

	Partial bool // a process has not responded, so a command that prints the report once ends with exit code 1
}

// Print writes the result of a command.
func (p *Printer) Print(value any, text ...any) error {
	return p.write(p.Stdout, Report{Value: value, Text: text}, "  ")
}

// PrintVerdict is Print for a command that ends with exit code 1 unless its result is ok.
func (p *Printer) PrintVerdict(ok bool, value any, text ...any) error {
	if err := p.Print(value, text...); err != nil || ok {
		return err
	}
	return ErrFindings
}

// Printing runs a command whose output is one text in every format.
func (p *Printer) Printing(text func() string) func(*cobra.Command, []string) error {
	return func(*cobra.Command, []string) error {
		_, err := fmt.Fprint(p.Stdout, text())
		return err
	}
}

// PrintEach writes one of several results: in JSON output each takes one line.
func (p *Printer) PrintEach(value any, text ...any) error {
	return p.write(p.Stdout, Report{Value: value, Text: text}, "")
}

func (p *Printer) write(w io.Writer, r Report, indent string) error {
	var out bytes.Buffer
	if p.JSON {
		if err := encode(&out, r.Value, indent); err != nil {
			return err
		}
	} else {
		if r.Text == nil {
			r.Text = []any{r.Value}
		}
		for _, part := range r.Text {
			writeText(&out, part)
		}
	}

	if _, err := w.Write(out.Bytes()); err != nil {
		return fmt.Errorf("print: %w", err)
	}
	return nil
}

// encode writes a value as JSON; without an indent it takes one line.
func encode(w io.Writer, value any, indent string) error {
	var out strings.Builder
	encoder := json.NewEncoder(&out)
	encoder.SetIndent("", indent)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return fmt.Errorf("print: %w", err)
	}

	_, err := io.WriteString(w, display.JSON(out.String()))
	return err
}

// RowsOr returns rows to print, or a line if there are none.
func RowsOr[T any](rows []T, none string) any {
	if len(rows) == 0 {
		return none
	}
	return rows
}

// Verbatim is a part that is printed unchanged, such as a file.
type Verbatim string

func writeText(w io.Writer, part any) {
	switch x := part.(type) {
	case Verbatim:
		fmt.Fprint(w, string(x))
		return
	case string:
		fmt.Fprintln(w, display.Text(x))
		return
	case [][2]string:
		writeFields(w, x)
		return
	}

	v := reflect.Indirect(reflect.ValueOf(part))
	if v.Kind() == reflect.Slice {
		writeTable(w, v)
		return
	}

	var fields [][2]string
	for _, c := range columns(v.Type()) {
		if value := v.FieldByIndex(c.index); !c.optional || !value.IsZero() {
			fields = append(fields, [2]string{c.name, fmt.Sprint(cell(value))})
		}
	}
	writeFields(w, fields)
}

// Note writes the lines of a message to standard error, without the passwords in URLs.
func (p *Printer) Note(message string) {
	for line := range strings.SplitSeq(conf.RedactText(message), "\n") {
		fmt.Fprintln(p.Stderr, display.Text(strings.ReplaceAll(line, "\t", "  "))) // errors of the database indent with tabs
	}
}
