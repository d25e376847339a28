package top

import (
	"fmt"
	"strings"

	"charm.land/lipgloss/v2"

	fleetv1 "github.com/skein-mesh/skein/proto/gen/skein/fleet/v1"
)

// theme has the styles of the view. The zero value is plain text.
type theme struct {
	title, dim, good, bad, spark lipgloss.Style
}

// colours uses the palette of the terminal, which fits light and dark backgrounds.
func colours() theme {
	style := lipgloss.NewStyle
	return theme{
		title: style().Bold(true),
		dim:   style().Faint(true),
		good:  style().Foreground(lipgloss.Color("2")),
		bad:   style().Foreground(lipgloss.Color("1")).Bold(true),
		spark: style().Foreground(lipgloss.Color("6")),
	}
}

// screen has the size of the terminal and the choices of the user.
type screen struct {
	width, height int // height 0 shows all edges
	skip          int // number of edges above the visible part
	busiest       bool
	theme         theme
}

// column is one column of the edge table. Narrow terminals omit the columns with the
// highest level first.
type column struct {
	title string
	width int
	left  bool // the text is aligned to the left
	level int
	text  func(*edge) string
}

func columns(name func(*edge) string) []column {
	return []column{
		{"EDGE", nameWidth, true, 0, name},
		{"STATE", 8, true, 3, func(e *edge) string { return state(e.last) }},
		{"CONNS", 6, false, 0, func(e *edge) string { return thousands(float64(e.last.GetConnections())) }},
		{"CHANNELS", 8, false, 2, func(e *edge) string { return thousands(float64(e.last.GetChannels())) }},
		{"WGHT", 4, false, 2, func(e *edge) string { return weight(e.last) }},
		{"CPU", 4, false, 1, func(e *edge) string { return fmt.Sprintf("%.0f%%", 100*e.last.GetCpu()) }},
		{"MEMORY", 8, false, 2, func(e *edge) string { return bytes(e.last.GetMemory()) }},
		{"IN/S", 6, false, 1, func(e *edge) string { return thousands(e.in.now()) }},
		{"OUT/S", 6, false, 0, func(e *edge) string { return thousands(e.out.now()) }},
		{"GROUP", 8, true, 4, func(e *edge) string { return e.last.GetGroup() }},
		{"VERSION", 14, true, 4, func(e *edge) string { return e.last.GetVersion() }},
	}
}

const (
	gap       = 2  // spaces between columns
	minSpark  = 8  // narrower sparklines are omitted
	maxSpark  = 60 // one character per rate
	nameWidth = 14
)

// namer returns the function that names these edges in their column. It keeps the end of a long name
// if fewer edges share that than its start, as with pods.
func namer(edges []*edge) func(*edge) string {
	parts := func(e *edge) (start, end string) {
		id := e.last.GetId()
		if runes := []rune(id); len(runes) > nameWidth {
			return cut(id, nameWidth), "…" + string(runes[len(runes)-nameWidth+1:])
		}
		return id, id
	}

	uses := map[string]int{}
	for _, e := range edges {
		start, end := parts(e)
		uses[start]++
		uses[end]++
	}

	return func(e *edge) string {
		start, end := parts(e)
		if uses[end] < uses[start] {
			return end
		}
		return start
	}
}

// fit returns the columns for a width, and the remaining width for the sparkline.
func fit(all []column, width int) ([]column, int) {
	for level := 4; ; level-- {
		var chosen []column
		used := 0
		for _, c := range all {
			if c.level <= level {
				chosen = append(chosen, c)
				used += c.width + gap
			}
		}
		if spark := width - used; spark >= minSpark || level == 0 {
			return chosen, min(spark, maxSpark)
		}
	}
}

// render returns the view. No line is wider than the screen.
func (h *history) render(s screen) string {
	lines := h.head(s)
	edges := h.sorted(s.busiest)
	chosen, spark := fit(columns(namer(edges)), s.width)

	header := make([]string, 0, len(chosen)+1)
	for _, c := range chosen {
		header = append(header, c.cell(c.title))
	}
	if spark >= minSpark {
		header = append(header, "TREND")
	}
	lines = append(lines, s.theme.dim.Render(cut(strings.Join(header, strings.Repeat(" ", gap)), s.width)))

	room := len(edges)
	if s.height > 0 {
		room = max(1, s.height-len(lines)-1) // one for the footer
	}
	skip := min(s.skip, max(0, len(edges)-room))
	shown := edges[skip:min(len(edges), skip+room)]
	for _, e := range shown {
		lines = append(lines, e.line(chosen, spark, s))
	}
	if len(edges) == 0 {
		lines = append(lines, s.theme.dim.Render(cut("No edge reports.", s.width)))
	}

	if s.height > 0 {
		foot := "q quit   s sort   ↑↓ scroll"
		if hidden := len(edges) - len(shown); hidden > 0 {
			foot = fmt.Sprintf("%d of %d edges   %s", len(shown), len(edges), foot)
		}
		lines = append(lines, s.theme.dim.Render(cut(foot, s.width)))
		lines = lines[:min(len(lines), s.height)]
	}
	return strings.Join(lines, "\n")
}

// head returns the lines above the table.
func (h *history) head(s screen) []string {
	in, out := h.totals()
	edges := "edges"
	if len(h.edges) == 1 {
		edges = "edge"
	}
	line := fmt.Sprintf("skein   %d %s   %s connections   in %s/s   out %s/s",
		len(h.edges), edges, thousands(float64(h.fleet.GetConnections())), thousands(in), thousands(out))
	if !h.at.IsZero() {
		line += h.at.Format("   15:04:05")
	}
	lines := []string{s.theme.title.Render(cut(line, s.width))}

	members := h.memberLine()
	lines = append(lines, cut(members, s.width))
	if h.agreement != "" {
		style := s.theme.good
		if !strings.HasPrefix(h.agreement, "View") { // see fleet.agreement in package cli
			style = s.theme.bad
		}
		lines = append(lines, style.Render(cut(h.agreement, s.width)))
	}
	if h.problem != "" {
		lines = append(lines, s.theme.bad.Render(cut(h.problem, s.width)))
	}
	return append(lines, "")
}

// memberLine lists the members. It omits the state ready.
func (h *history) memberLine() string {
	byRole := map[string][]string{}
	for _, m := range h.members {
		text := m.ID
		if m.State != "ready" {
			text += " (" + m.State + ")"
		}
		byRole[m.Role] = append(byRole[m.Role], text)
	}

	part := func(role string) string {
		if len(byRole[role]) == 0 {
			return role + " unknown"
		}
		return role + " " + strings.Join(byRole[role], ", ")
	}

	line := part("routers") + "   " + part("presence")
	if elected := h.fleet.GetElected(); elected != "" {
		line += "   elected " + elected
		if h.phase != "" {
			line += " (" + h.phase + ")"
		}
	}
	return line
}

func (e *edge) line(chosen []column, spark int, s screen) string {
	cells := make([]string, 0, len(chosen))
	for _, c := range chosen {
		cells = append(cells, c.cell(c.text(e)))
	}

	line := strings.Join(cells, strings.Repeat(" ", gap))
	if spark < minSpark {
		return strings.TrimRight(cut(line, s.width), " ")
	}
	line += strings.Repeat(" ", gap)
	return line + s.theme.spark.Render(sparkline(e.out, spark-gap))
}

// cell pads or truncates text to the width of the column.
func (c column) cell(text string) string {
	text = cut(text, c.width)
	padding := strings.Repeat(" ", c.width-len([]rune(text)))
	if c.left {
		return text + padding
	}
	return padding + text
}

// cut truncates text to a width and adds an ellipsis.
func cut(text string, width int) string {
	runes := []rune(text)
	if len(runes) <= width {
		return text
	}
	if width <= 0 {
		return ""
	}
	return string(runes[:width-1]) + "…"
}

func state(e *fleetv1.Edge) string {
	return strings.ToLower(strings.TrimPrefix(e.GetState().String(), "EDGE_STATE_"))
}

// weight returns the load-balancer weight of an edge. An edge that has not reported one gets a dash.
func weight(e *fleetv1.Edge) string {
	if e.GetWeight() == 0 && e.GetState() != fleetv1.EdgeState_EDGE_STATE_DRAINING {
		return "-"
	}
	return fmt.Sprintf("%d%%", e.GetWeight())
}

// thousands formats a number with at most five characters.
func thousands(v float64) string {
	switch {
	case v >= 10e6:
		return fmt.Sprintf("%.0fM", v/1e6)
	case v >= 1e6:
		return fmt.Sprintf("%.1fM", v/1e6)
	case v >= 100e3:
		return fmt.Sprintf("%.0fk", v/1e3)
	case v >= 10e3:
		return fmt.Sprintf("%.1fk", v/1e3)
	}
	return fmt.Sprintf("%.0f", v)
}

func bytes(n uint64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%.0f MiB", float64(n)/(1<<20))
	}
	return fmt.Sprintf("%.0f KiB", float64(n)/(1<<10))
}
