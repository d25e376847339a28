// Command draw draws a simulated run as an SVG picture: the connections of each
// edge over time. The pictures of docs/rebalancing.md are made with it. It is not
// installed, because compiling the plotting library takes long.
//
//	skein rebalance simulate --scenario roll -o json | go run ./.ci/generate/draw >roll.svg
//
// With -lines, it draws any [Picture], such as those of .ci/bench plots.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/skein-mesh/skein/services/presence/balance/simulate"
)

func main() {
	lines := flag.Bool("lines", false, "read a title, labels and lines instead of a simulated run")
	flag.Parse()

	convert := drawRun
	if *lines {
		convert = drawLines
	}
	if err := convert(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintf(os.Stderr, "draw: %v\n", err)
		os.Exit(1)
	}
}

func drawLines(in io.Reader, out io.Writer) error {
	var p Picture
	if err := json.NewDecoder(in).Decode(&p); err != nil { //nolint:musttag // the names of the fields are the format
		return fmt.Errorf("read the lines: %w", err)
	}
	return p.SVG(out)
}

// drawRun reads a [simulate.Result] as JSON and writes its picture.
func drawRun(in io.Reader, out io.Writer) error {
	var r simulate.Result
	if err := json.NewDecoder(in).Decode(&r); err != nil {
		return fmt.Errorf("read the output of skein rebalance simulate -o json: %w", err)
	}

	p := Picture{
		Title: fmt.Sprintf("%s: %s, %s", r.Scenario, r.Strategy, r.Policy), X: "seconds", Y: "connections of each edge",
	}
	for i, name := range r.Series.Edges {
		line := Line{Name: name}
		for second, counts := range r.Series.Counts {
			line.Points = append(line.Points, Point{X: float64(second), Y: float64(counts[i])})
		}
		p.Lines = append(p.Lines, line)
	}

	for _, m := range r.Series.Marks {
		p.Marks = append(p.Marks, Mark{X: m.At, Text: m.What})
	}
	return p.SVG(out)
}
