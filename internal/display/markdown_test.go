package display

import "testing"

func TestMarkdownShowsTheTextUnchanged(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Markdown("room:* or *"), `room:\* or \*`},
		{Markdown("peer_data, dns:_SERVICE._tcp and whsec_"), `peer_data, dns:\_SERVICE.\_tcp and whsec\_`},
		{Markdown("<name>, [a](b) and &lt;"), `\<name>, \[a](b) and \&lt;`},
		{TableRow(CodeSpan("a|b"), CodeSpan(""), "two\nlines"), "| `a\\|b` |  | two lines |\n"},
		{TableHead("Flag", "Meaning"), "| Flag | Meaning |\n|---|---|\n"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
