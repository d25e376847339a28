package phx_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/skein-mesh/skein/pkg/phx"
)

func TestDocumentationListsEveryEnding(t *testing.T) {
	const page = "docs/reference/client-messages.md"
	text, err := os.ReadFile("../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range phx.Endings {
		socket, poll := fmt.Sprint(e.Code), "–"
		switch {
		case e.Event != "":
			socket, poll = "`"+e.Event+"`", "`"+e.Event+"`"
		case e.Status != 0:
			poll = fmt.Sprint(e.Status)
		}
		row := fmt.Sprintf("| %s | %s | %s | ", socket, poll, e.When)
		if !strings.Contains(string(text), "\n"+row) {
			t.Errorf("%s must have this row, followed by what the client should do:\n%s", page, row)
		}
		if stops := socket == "1000" || socket == "`phx_close`" || poll == "410"; stops != strings.Contains(e.Client, " not ") {
			t.Errorf("after %s, phoenix.js %s: correct the sentence below the table", socket, e.Client)
		}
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
