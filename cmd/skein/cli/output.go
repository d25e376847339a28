package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	format "github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/skein-mesh/skein/internal/display"
	"github.com/skein-mesh/skein/pkg/conf"
)

// report is the output of a command: value as JSON, or text. Each part of text is a line,
// named values ([][2]string, or a struct) or a table (a slice of structs). If text is nil,
// value is printed like such a part.
//
// The tag col:"NAME" makes a field visible in text. With ",detail" tables leave it
// out, and with ",optional" it is left out where it is empty.
type report struct {
	value any
	text  []any
}

// print writes the result of a command.
func (a *app) print(value any, text ...any) error {
	return a.write(a.Stdout, report{value, text}, "  ")
}

// printVerdict is print for a command that ends with exit code 1 unless its result is ok.
func (a *app) printVerdict(ok bool, value any, text ...any) error {
	if err := a.print(value, text...); err != nil || ok {
		return err
	}
	return errFindings
}

// printing runs a command whose output is one text in every format.
func (a *app) printing(text func() string) func(*cobra.Command, []string) error {
	return func(*cobra.Command, []string) error {
		_, err := fmt.Fprint(a.Stdout, text())
		return err
	}
}

// printEach writes one of several results: in JSON output each takes one line.
func (a *app) printEach(value any, text ...any) error {
	return a.write(a.Stdout, report{value, text}, "")
}

func (a *app) write(w io.Writer, r report, indent string) error {
	var out bytes.Buffer
	if a.common.json() {
		if err := encode(&out, r.value, indent); err != nil {
			return err
		}
	} else {
		if r.text == nil {
			r.text = []any{r.value}
		}
		for _, part := range r.text {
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

// rowsOr returns rows to print, or a line if there are none.
func rowsOr[T any](rows []T, none string) any {
	if len(rows) == 0 {
		return none
	}
	return rows
}

// text is a part that is printed unchanged, such as a file.
type text string

func writeText(w io.Writer, part any) {
	switch x := part.(type) {
	case text:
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

// writeFields writes names and values, one below the other.
func writeFields(w io.Writer, fields [][2]string) {
	width := 0
	for _, f := range fields {
		width = max(width, len(f[0]))
	}
	for _, f := range fields {
		fmt.Fprintf(w, "%-*s  %s\n", width, display.Text(f[0]), display.Text(f[1]))
	}
}

// column is a field of a struct that text output shows.
type column struct {
	name             string
	index            []int
	detail, optional bool
}

func columns(t reflect.Type) []column {
	var all []column
	for _, f := range reflect.VisibleFields(t) {
		if name, options, _ := strings.Cut(f.Tag.Get("col"), ","); name != "" {
			all = append(all, column{name, f.Index, options == "detail", options == "optional"})
		}
	}
	return all
}

// writeTable writes a slice of structs below a header, without borders, numbers to
// the right.
func writeTable(w io.Writer, rows reflect.Value) {
	if rows.Len() == 0 {
		return
	}
	var shown []column
	head := table.Row{}
	for _, c := range columns(rows.Type().Elem()) {
		empty := c.optional
		for i := 0; empty && i < rows.Len(); i++ {
			empty = rows.Index(i).FieldByIndex(c.index).IsZero()
		}
		if !empty && !c.detail {
			shown, head = append(shown, c), append(head, c.name)
		}
	}
	t := table.NewWriter()
	style := table.StyleDefault
	style.Options = table.OptionsNoBordersAndSeparators
	style.Box.PaddingLeft, style.Box.PaddingRight = "", "  "
	style.Format.Header = format.FormatUpper
	t.SetStyle(style)
	t.AppendHeader(head)
	for i := range rows.Len() {
		row := table.Row{}
		for _, c := range shown {
			field := rows.Index(i).FieldByIndex(c.index)
			if c.optional && field.IsZero() {
				row = append(row, "")
			} else {
				row = append(row, cell(field))
			}
		}
		t.AppendRow(row)
	}
	for line := range strings.Lines(t.Render() + "\n") {
		fmt.Fprintln(w, strings.TrimRight(line, " \n"))
	}
}

// cell formats a value for text output. Numbers keep their type, so that tables align
// them.
func cell(v reflect.Value) any {
	if v.Kind() == reflect.Pointer {
		if v.IsNil() {
			return "-"
		}
		v = v.Elem()
	}
	var shown string
	switch x := v.Interface().(type) {
	case time.Time:
		shown = x.Local().Format(time.DateTime)
	case []string:
		shown = strings.Join(x, ", ")
	case bool:
		shown = map[bool]string{true: "yes", false: "no"}[x]
	default:
		if v.CanInt() || v.CanUint() || v.CanFloat() {
			return x
		}
		shown = fmt.Sprint(x)
	}
	if shown == "" {
		return "-"
	}
	return display.Text(shown)
}

// Numbers that text output shows in words, and JSON output as they are.
type (
	milliseconds uint64
	seconds      float64
	ago          float64 // seconds
	percent      uint32
)

func inMilliseconds(d *durationpb.Duration) milliseconds {
	return milliseconds(max(d.AsDuration().Milliseconds(), 0))
}

// String implements [fmt.Stringer].
func (m milliseconds) String() string { return span(time.Duration(min(m, 1<<40)) * time.Millisecond) }

// String implements [fmt.Stringer].
func (s seconds) String() string {
	return span(time.Duration(float64(s) * float64(time.Second)).Round(time.Second))
}

// String implements [fmt.Stringer].
func (a ago) String() string { return seconds(a).String() + " ago" }

// String implements [fmt.Stringer].
func (p percent) String() string { return fmt.Sprintf("%d%%", uint32(p)) }

// uptime formats the age of a process. Its incarnation is its start time in milliseconds.
// The result is "" if the incarnation is not a plausible time.
func uptime(incarnation uint64, now time.Time) string {
	d := now.Sub(time.UnixMilli(int64(incarnation))) //nolint:gosec // a time
	if incarnation == 0 || d < 0 || d > 20*365*24*time.Hour {
		return ""
	}
	return span(d)
}

// span is a duration that is not negative, in two units at most.
func span(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%dd%02dh", int(d.Hours())/24, int(d.Hours())%24)
}

// view formats the hash of a view.
func view(hash uint64) string { return fmt.Sprintf("%016x", hash) }

// words turns an enum value such as STATE_READY into "ready".
func words(value fmt.Stringer, prefix string) string {
	return strings.ToLower(strings.TrimPrefix(value.String(), prefix))
}

// counted returns a number with its noun in singular or plural.
func counted[N int | uint32 | uint64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// note writes the lines of a message to standard error, without the passwords in URLs.
func (a *app) note(message string) {
	for line := range strings.SplitSeq(conf.RedactText(message), "\n") {
		fmt.Fprintln(a.Stderr, display.Text(strings.ReplaceAll(line, "\t", "  "))) // errors of the database indent with tabs
	}
}
