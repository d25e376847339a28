package markdown

import "testing"

func TestReadersSeeTheTextUnchanged(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Text("room:* or *"), `room:\* or \*`},
		{Text("peer_data, dns:_SERVICE._tcp and whsec_"), `peer_data, dns:\_SERVICE.\_tcp and whsec\_`},
		{Text("<name>, [a](b) and &lt;"), `\<name>, \[a](b) and \&lt;`},
		{Row(Code("a|b"), Code(""), "two\nlines"), "| `a\\|b` |  | two lines |\n"},
		{Table("Flag", "Meaning"), "| Flag | Meaning |\n|---|---|\n"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
