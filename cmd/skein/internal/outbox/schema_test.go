package outbox

import (
	"regexp"
	"testing"
)

func TestSchemaHasNothingThatToolsReplace(t *testing.T) {
	for name, pattern := range map[string]string{
		"a placeholder":                       `[?%]|[:@]\w|\$[\d$]`,
		"an escape or an interpolation":       "[\\\\`]|[$#{][{]",
		"a string that looks like a comment":  `'--|/\*`,
		"a comment that opens a string":       `(?m)--[^'\n]*'[^'\n]*$`,
		"a string that depends on a line end": `'\n\s*'`,
	} {
		line := regexp.MustCompile(".*(?:" + pattern + ").*").FindString(Schema)
		if line != "" {
			t.Errorf("the SQL has %s: %s", name, line)
		}
	}
}
