package conf

import (
	"slices"
	"testing"
)

type ruleHistory struct {
	Size int `conf:"size"`
}

type ruleRow struct {
	Name    string      `conf:"name"`
	Handler string      `conf:"handler"`
	History ruleHistory `conf:"history"`
}

type ruleOptions struct {
	Rows []ruleRow `conf:"rows" reload:"true"`
}

func (*ruleOptions) Validate() error { return nil }

// A canary and doctor find differing namespaces by these digests.
func TestRulesDifferInTheKeyThatHasChanged(t *testing.T) {
	rulesOf := func(row ruleRow) map[string]string { return Rules(&ruleOptions{Rows: []ruleRow{row}}, nil) }
	before := rulesOf(ruleRow{"a", "http://app", ruleHistory{10}})

	for _, c := range []struct {
		name string
		row  ruleRow
		key  string
	}{
		{"no handler", ruleRow{"a", "", ruleHistory{10}}, `rows["a"].handler`},
		{"another handler", ruleRow{"a", "http://app/v2", ruleHistory{10}}, `rows["a"].handler`},
		{"no history", ruleRow{"a", "http://app", ruleHistory{}}, `rows["a"].history.size`},
	} {
		after := rulesOf(c.row)
		var got []string
		for key, digest := range before {
			if after[key] != digest {
				got = append(got, key)
			}
		}

		slices.Sort(got)
		if want := []string{"rows", c.key}; !slices.Equal(got, want) {
			t.Errorf("%s: got differences in %q, want %q", c.name, got, want)
		}
	}
}
