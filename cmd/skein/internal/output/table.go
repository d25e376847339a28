package output

import (
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	format "github.com/jedib0t/go-pretty/v6/text"

	"github.com/skein-mesh/skein/internal/display"
)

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
			shown = append(shown, c)
			head = append(head, c.name)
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
