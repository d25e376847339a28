package conf

import (
	"testing"
)

func TestMarkdownRemembersNoEarlierProgram(t *testing.T) {
	want := new(Reference).Markdown("first", defaults())
	for range 2 {
		if got := Markdown(defaults()); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}
