package conf

import (
	"strings"
	"testing"
)

type (
	gateway struct {
		Admin string `conf:"admin"     usage:"admin port"`
		Calls int    `conf:"max-calls" usage:"calls of room:* | *" reload:"true"`
	}
	worker struct {
		Admin string `conf:"admin"     usage:"admin port"`
		Calls int    `conf:"max-calls" usage:"calls of a worker"`
		Poll  string `conf:"poll"      usage:"time between reads"`
	}
	combined struct {
		Admin   string  `conf:"admin" usage:"the only admin port"`
		Gateway gateway `except:"none"`
		Worker  worker  `except:"poll"`
	}
)

func (*gateway) Validate() error  { return nil }
func (*worker) Validate() error   { return nil }
func (*combined) Validate() error { return nil }

func TestCatalogSaysWhereProgramsDiffer(t *testing.T) {
	g, w := gateway{Admin: ":1", Calls: 5}, worker{Calls: 7}
	got := Catalog(
		Program{Name: "g", Configs: []Config{&g}},
		Program{Name: "w", Configs: []Config{&w}, NoFile: true},
		Program{Name: "both", Configs: []Config{&combined{Admin: ":1", Gateway: g, Worker: w}}},
	)

	for _, want := range []string{
		"## Main options\n\n| Option | Programs | Default | Meaning |\n|---|---|---|---|\n" +
			"| `admin`<br>`--admin`<br>`SKEIN_ADMIN` | g, w, both | *g, both:* `:1`<br>*w:* empty | " +
			"*g, w:* admin port<br>*both:* the only admin port |\n",
		"| g, w, both | *g, both:* `5`<br>*w, both:* `7` | **Reloadable** in g, both.<br>" +
			`*g, both:* calls of room:\* \| \*<br>*w, both:* calls of a worker |` + "\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no\n%s\nin\n%s", want, got)
		}
	}
}

type guarded struct {
	Connect string `conf:"connect" stated:"true" usage:"who may connect"`
}

func (*guarded) Validate() error { return nil }

func TestCatalogShowsNoOpenDefault(t *testing.T) {
	got := Catalog(Program{Name: "g", Configs: []Config{&guarded{Connect: "open"}}})
	if want := "| g | **required** | who may connect |"; !strings.Contains(got, want) {
		t.Errorf("no\n%s\nin\n%s", want, got)
	}
}

func TestCatalogOmitsFlagsThatNoFileHas(t *testing.T) {
	for _, noFile := range []bool{false, true} {
		got := Catalog(
			Program{Name: "g", Configs: []Config{&gateway{}}},
			Program{Name: "w", Configs: []Config{&worker{}}, NoFile: noFile},
		)
		if hasRow := strings.Contains(got, "`--poll`"); hasRow == noFile {
			t.Errorf("NoFile is %t, and that --poll has a row is %t:\n%s", noFile, hasRow, got)
		}
	}
}
