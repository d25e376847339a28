//go:build bench && linux

package bench

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

var linesFolder = flag.String("lines", "", "folder in which TestRates stores the input of .ci/generate/draw")

// TestRates repeats the row "rooms" at rising rates.
func TestRates(t *testing.T) {
	type object = map[string]any
	servers := columnsOf(contenders(t))
	printHead(servers)
	rates := []float64{250, 500, 1000, 2000, 3000}
	var results [][]column
	for i, rate := range rates {
		results = append(results, rooms(rate).compare(t))
		printRows(fmt.Sprint(rate, "/s"), results[i])
	}
	if t.Failed() {
		return
	}
	for name, index := range map[string]int{"latency": 0, "cpu": 2} {
		var lines []object
		for s, server := range servers {
			var points []object
			for i, rate := range rates {
				points = append(points, object{"x": rate, "y": results[i][s].median(index)})
			}
			lines = append(lines, object{"name": server.name, "points": points})
		}
		picture, err := json.Marshal(object{
			"title": "200 topics with 10 sockets each", "x": "messages per second", "y": results[0][0].runs[0][index].name, "lines": lines,
		})
		check(t, err)
		check(t, os.WriteFile(filepath.Join(cmp.Or(*linesFolder, t.TempDir()), name+".json"), picture, 0o600))
	}
}
