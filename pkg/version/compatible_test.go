package version

import (
	"fmt"
	"strings"
	"testing"
)

func TestReleasesOfOneMajorVersionAreCompatible(t *testing.T) {
	for _, c := range []struct {
		a, b    string
		through string // the release that the error recommends, or empty if a and b are compatible
	}{
		{"1.2.3", "1.2.9", ""},
		{"v1.2.3", "1.3.0-4-g0123abc", ""},
		{"1.0.0", "1.12.0", ""},
		{"1.2.0", "2.0.1", ""},
		{"1.9.0", "2.1.0", "2.0"},
		{"1.9.0", "3.0.0", "2.0"},
		{"0.1.0", "0.3.0", "0.2"},
		{"0.2.0", "0.9.0", "0.3"},
		{"0.3.0+694d36f1", "0.14.0+5b7e7d46-dirty", ""},
		{"0.13.0+23d25bcd", "1.0.0+5b7e7d46", ""},
		{"0.13.0", "1.0.1", ""},
		{"0.13.0", "1.10.0", "1.0"},
		{"1.1.0", "1.10.0", ""},
		{"0.9.0", "0.10.0", ""},
		{"0.1.0", "0.10.0", "0.2"},
		{"0.10.0", "1.0.0", ""},
		{"0.10.0", "1.1.0", "1.0"},
		{"0.3.0", "0.99.0", ""},
		{"0.3.0", "1.0.0", ""},
		{"0.9.0", "1.1.0", "1.0"},
		{"1.4.0", "dev-0123456789ab", ""},
		{"1.4.0", "0123abc", ""},
		{"1.4.0", "v0.0.0-20261221070924-d8c93990a0b1+dirty", ""},
		{"1.4.0", "", ""},
	} {
		for _, err := range []error{Compatible(c.a, c.b), Compatible(c.b, c.a)} {
			if (err == nil) != (c.through == "") || err != nil && !strings.HasSuffix(err.Error(), " "+c.through) {
				t.Errorf("%q and %q: got %v, want the intermediate release %q", c.a, c.b, err, c.through)
			}
		}
	}
}

// acceptedBy080 is the rule of release 0.8.0.
func acceptedBy080(older, newer release) bool {
	return older == release{} ||
		newer.major == older.major && newer.minor <= older.minor+1 ||
		newer.major == 0 && older.minor >= 3 && newer.minor <= 8 ||
		newer.major == older.major+1 && newer.minor == 0
}

func TestAcceptedPairsStayCompatible(t *testing.T) {
	var ascending []string
	for major := range 4 {
		for minor := range 15 {
			ascending = append(ascending, fmt.Sprintf("%d.%d.0", major, minor))
		}
	}
	for i, older := range ascending {
		for _, newer := range ascending[i:] {
			for _, err := range []error{Compatible(older, newer), Compatible(newer, older)} {
				if err != nil && acceptedBy080(parse(older), parse(newer)) {
					t.Errorf("0.8.0 accepted this pair: %v", err)
				}
			}
		}
	}
}
