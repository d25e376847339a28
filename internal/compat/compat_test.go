package compat

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestLevelsFollowTheNumberOfTheRelease(t *testing.T) {
	for release, c := range map[string]struct{ valid, invalid, latest string }{
		"0.14.0": {"0.3 0.10 0.14", "0 0.1 0.2 0.15 1 1.0 0.14.0 0.03 x", "0.14"},
		"0.15.2": {"0.15", "0.16", "0.15"},
		"1.0.0":  {"0.3 0.14 1.0 1", "0 0.1 0.30 1.1 1.0.0 2", "1.0"},
		"1.0.1":  {"0.3 1.0", "1.1", "1.0"},
		"1.1.0":  {"0.13 1.0 1.1", "1.10", "1.1"},
		"1.10.0": {"0.13 1.2 1.10", "1.11", "1.10"},
	} {
		for _, level := range append(strings.Fields(c.valid), "") {
			if err := Level(level).validateFor(release); err != nil {
				t.Errorf("%s: %v", release, err)
			}
		}
		for level := range strings.FieldsSeq(c.invalid) {
			err := Level(level).validateFor(release)
			if err == nil || !strings.Contains(err.Error(), "from 0.3 to "+c.latest+";") {
				t.Errorf("%s with %s: got %v, want an error that names %s", release, level, err, c.latest)
			}
		}
	}
}

func TestEachReleaseOfTheChangelogIsALevel(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}

	headings := regexp.MustCompile(`(?m)^## (\d+\.\d+)\.`).FindAllStringSubmatch(string(changelog), -1)
	for _, heading := range headings[:len(headings)-2] { // 0.1 and 0.2 have no level
		if err := Level(heading[1]).Validate(); err != nil {
			t.Error(err)
		}
	}
}
