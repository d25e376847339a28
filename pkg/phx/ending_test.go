package phx_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/phx"
)

func TestDocumentationListsEveryEnding(t *testing.T) {
	var table strings.Builder
	table.WriteString("| WebSocket | long-poll | when |\n|---|---|---|\n")
	for _, e := range phx.Endings {
		socket, poll := fmt.Sprint(e.Code), "–"
		switch {
		case e.Event != "":
			socket, poll = "`"+e.Event+"`", "`"+e.Event+"`"
		case e.Status != 0:
			poll = fmt.Sprint(e.Status)
		}
		fmt.Fprintf(&table, "| %s | %s | %s |\n", socket, poll, e.When)
		if stops := socket == "1000" || socket == "`phx_close`" || poll == "410"; stops != strings.Contains(e.Client, " not ") {
			t.Errorf("after %s, phoenix.js %s: correct the sentence above the table", socket, e.Client)
		}
	}
	text, err := os.ReadFile("../../docs/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(text), "\n"+table.String()+"\n") {
		t.Errorf("docs/compatibility.md must have this table:\n%s", &table)
	}
}

func TestEveryCodeHasAnEnding(t *testing.T) {
	for e := range phx.ConnectionEndings {
		if got := phx.EndingOf(phx.Endings[e].Code); e != got && e != phx.EndedIdle {
			t.Errorf("code %d of %s returns %s", phx.Endings[e].Code, e, got)
		}
	}
	if got := phx.EndingOf(4000); got != phx.EndedInternal {
		t.Errorf("an unknown code returns %s", got)
	}
}
