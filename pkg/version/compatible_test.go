package version

import "testing"

func TestOnlyNeighbouringVersionsAreCompatible(t *testing.T) {
	for _, c := range []struct {
		a, b       string
		compatible bool
	}{
		{"1.2.3", "1.2.9", true},
		{"1.2.3", "1.3.0", true},
		{"v1.2.3", "1.3.0-4-g0123abc", true},
		{"1.2.3", "1.4.0", false},
		{"1.9.0", "2.0.1", true},
		{"1.9.0", "2.1.0", false},
		{"1.9.0", "3.0.0", false},
		{"0.1.0", "0.3.0", false},
		{"0.3.0+694d36f1", Version, true},
		{"0.3.0", "0.99.0", false},
		{"0.9.0", "1.0.0", true},
		{"1.4.0", "dev-0123456789ab", true},
		{"1.4.0", "0123abc", true},
		{"1.4.0", "v0.0.0-20261221070924-d8c93990a0b1+dirty", true},
		{"1.4.0", "", true},
	} {
		for _, err := range []error{Compatible(c.a, c.b), Compatible(c.b, c.a)} {
			if (err == nil) != c.compatible {
				t.Errorf("%q and %q: got %v, want compatible: %v", c.a, c.b, err, c.compatible)
			}
		}
	}
}
