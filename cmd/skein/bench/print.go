package bench

import "fmt"

// Text returns the report as lines and as sections with names and values.
func (r *Report) Text() []any {
	if r.Floor == nil {
		return []any{r.Target.text()}
	}

	text := []any{"FLOOR: a minimal epoll server", r.Floor.text(), "", "TARGET", r.Target.text()}
	if x := r.Ratios; x != nil {
		ratios := [][2]string{}
		for _, ratio := range []struct {
			name  string
			value float64
		}{{"cpu per " + r.Target.Operation, x.CPU}, {"memory per socket", x.Memory}, {"deliveries per second", x.Rate}} {
			if ratio.value > 0 {
				ratios = append(ratios, [2]string{ratio.name, fmt.Sprintf("%.2f", ratio.value)})
			}
		}
		text = append(text, "", "TARGET / FLOOR", ratios)
	}
	return text
}

func (r *Result) text() [][2]string {
	var lines [][2]string
	line := func(what, format string, args ...any) {
		lines = append(lines, [2]string{what, fmt.Sprintf(format, args...)})
	}

	r.Connect.print(line, "connect")
	r.Join.print(line, "join")

	if f := r.Fanout; f != nil {
		line("published", "%d accepted, %d rejected, %d unacknowledged: %.0f/s", f.Published, f.Refused, f.Unanswered, f.PublishedPerSecond)
		if f.Omitted > 0 {
			line("", "%d not sent, because the fleet or this generator fell behind; the latencies omit them", f.Omitted)
		}
		line("delivered", "%d of %d in %.1f s: %.0f/s", f.Delivered, f.Expected, f.Seconds, f.DeliveriesPerSecond)
		line("", "%d lost, %d duplicated, %d out of order, %d foreign", f.Lost, f.Duplicated, f.OutOfOrder, f.Foreign)
		if f.OtherRuns > 0 {
			line("", "%d more from other generators; the CPU time includes their work, but is divided by own deliveries", f.OtherRuns)
		}
		line("latency", "%s", f.Latency)
		line("acknowledged", "%s", f.Acknowledged)
	}

	r.Presence.print(line)
	line("sockets", "%d open, %d closed by the server", r.Sockets, r.Closed)

	for _, p := range append(r.Processes, r.Client) {
		if p.Ended {
			line(p.Name, "ended during the run")
			continue
		}
		text := fmt.Sprintf("%8.2f s CPU  %8.2f us per %s  %7.1f MiB RSS", p.CPUSeconds, p.CPUMicrosPerOperation, r.Operation, float64(p.RSSBytes)/(1<<20))
		if p.BytesPerSocket != 0 && r.Fanout == nil {
			text += fmt.Sprintf("  %6.2f KB per socket", p.BytesPerSocket/1000)
		}
		line(p.Name, "%s", text)
	}

	if r.Problem != "" {
		line("PROBLEM", "%s", r.Problem)
	}
	return lines
}

func (p *Phase) print(line func(what, format string, args ...any), what string) {
	if p == nil {
		return
	}
	line(what, "%d in %.2f s: %.0f/s, %d failed", p.Count, p.Seconds, p.PerSecond, p.Failed)
	line("", "%s", p.Latency)
}

func (p *PresenceResult) print(line func(what, format string, args ...any)) {
	if p == nil {
		return
	}

	line("presence", "%d users in %d topics; %d lists followed, %d incomplete", p.Users, p.Topics, p.Lists, p.Incomplete)
	line("complete", "after %.2f s", p.CompleteSeconds)
	line("held", "%.1f s: %d calls of onJoin and onLeave; in all %d spurious joins, %d spurious leaves", p.HeldSeconds, p.HeldCalls, p.SpuriousJoins, p.SpuriousLeaves)
	line("emptied", "after %.2f s, %d lists with ghosts", p.EmptySeconds, p.Ghosts)
	line("received", "%d frames, %.1f MB: %.2f KB per client, %.2f KB of it while held",
		p.Frames, float64(p.Bytes)/1e6, p.BytesPerClient/1000, p.HeldBytesPerClient/1000)
}

// String returns the quantiles in one line.
func (l Latency) String() string {
	return fmt.Sprintf("p50 %.2f  p90 %.2f  p99 %.2f  max %.2f ms", l.P50, l.P90, l.P99, l.Max)
}
